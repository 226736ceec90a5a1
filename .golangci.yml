# golangci-lint v2, the version that the Makefile pins. `make lint` runs it, `make fmt` applies its formatters.
version: "2"

run:
  timeout: 45m # with a cold cache, beside the Go tests
  relative-path-mode: cfg

linters:
  default: none
  enable:
    # Bugs
    - errcheck
    - errorlint
    - exhaustive
    - fatcontext
    - govet
    - ineffassign
    - staticcheck
    - unused
    # Architecture and house rules
    - depguard
    - forbidigo
    - nolintlint
    - sloglint
    # Reading
    - modernize
    - revive
    # Tests
    - testifylint
    - usetesting

  settings:
    # Imports point down the list in docs/design/architecture.md. `allow` has everything of ours that a package and its
    # subpackages may import; an entry must not be a prefix of another one. Tests may import more, such as real stores and
    # servers.
    depguard:
      rules:
        messages:
          list-mode: lax
          files: ["${config-path}/messages/**"]
          deny: &ours
            - {pkg: footfall, desc: "imports go one way: see docs/design/architecture.md"}
          allow: [footfall/messages]
        behavior:
          list-mode: lax
          files: ["${config-path}/behavior/**", "!$test"]
          deny: *ours
          allow: [footfall/behavior, footfall/messages]
        client:
          list-mode: lax
          files: ["${config-path}/client/**", "!$test"]
          deny: *ours
          allow: [footfall/client, footfall/messages]
        store:
          list-mode: lax
          files: ["${config-path}/store/**", "!$test"]
          deny: *ours
          allow: [footfall/behavior, footfall/messages, footfall/store]
        cluster:
          list-mode: lax
          files: ["${config-path}/cluster/**", "!$test"]
          deny: *ours
          allow: [footfall/cluster, footfall/messages, footfall/store$]
        inference:
          list-mode: lax
          files: ["${config-path}/inference/**", "!$test"]
          deny: *ours
          allow: [footfall/actors/audiences/expression, footfall/behavior, footfall/inference, footfall/messages, footfall/store/objectstore$]
        actors:
          list-mode: lax
          files: ["${config-path}/actors/**", "!$test"]
          deny: *ours
          allow: [footfall/actors, footfall/behavior, footfall/messages, footfall/store$]
        audiences:
          list-mode: lax
          files: ["${config-path}/actors/audiences/**", "!$test"]
          deny: *ours
          allow: [footfall/actors/audiences, footfall/behavior, footfall/messages]
        api:
          list-mode: lax
          files: ["${config-path}/internal/api/**", "!$test"]
          deny: *ours
          allow: [footfall/actors, footfall/behavior, footfall/client, footfall/cluster, footfall/inference, footfall/messages, footfall/store, footfall/docs$, footfall/internal/api, footfall/internal/campaigns, footfall/internal/datasets/spill, footfall/internal/trackers]
        backup:
          list-mode: lax
          files: ["${config-path}/internal/backup/**", "!$test"]
          deny: *ours
          allow: [footfall/actors, footfall/behavior, footfall/internal/backup, footfall/internal/warehouse, footfall/messages, footfall/store]
        cents:
          list-mode: lax
          files: ["${config-path}/internal/cents/**", "!$test"]
          deny: *ours
          allow: [footfall/behavior, footfall/messages]
        datasets:
          list-mode: lax
          files: ["${config-path}/internal/datasets/**", "!$test"]
          deny: *ours
          allow: [footfall/actors/audiences/expression, footfall/actors/fold, footfall/behavior, footfall/client, footfall/internal/cents, footfall/internal/datasets, footfall/messages]
        campaigns:
          list-mode: lax
          files: ["${config-path}/internal/campaigns/**", "!$test"]
          deny: *ours
          allow: [footfall/actors, footfall/behavior, footfall/messages, footfall/store$]
        delivery:
          list-mode: lax
          files: ["${config-path}/internal/delivery/**", "!$test"]
          deny: *ours
          allow: [footfall/actors, footfall/internal/delivery, footfall/messages, footfall/store$]
        imports:
          list-mode: lax
          files: ["${config-path}/internal/imports/**", "!$test"]
          deny: *ours
          allow: [footfall/behavior, footfall/client, footfall/internal/datasets, footfall/internal/imports, footfall/messages]
        learning:
          list-mode: lax
          files: ["${config-path}/internal/learning/**", "!$test"]
          deny: *ours
          allow: [footfall/actors, footfall/behavior, footfall/inference, footfall/internal/learning, footfall/internal/rabbitmq, footfall/messages, footfall/store$]
        products:
          list-mode: lax
          files: ["${config-path}/internal/products/**", "!$test"]
          deny: *ours
          allow: [footfall/behavior/catalogue, footfall/messages, footfall/store$]
        rabbitmq:
          list-mode: lax
          files: ["${config-path}/internal/rabbitmq/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/rabbitmq, footfall/messages]
        rebuild:
          list-mode: lax
          files: ["${config-path}/internal/rebuild/**", "!$test"]
          deny: *ours
          allow: [footfall/actors, footfall/behavior, footfall/internal/datasets/spill, footfall/internal/warehouse, footfall/messages, footfall/store]
        trackers:
          list-mode: lax
          files: ["${config-path}/internal/trackers/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/cents, footfall/internal/trackers, footfall/messages, footfall/store$]
        uploads:
          list-mode: lax
          files: ["${config-path}/internal/uploads/**", "!$test"]
          deny: *ours
          allow: [footfall/client, footfall/internal/api, footfall/internal/datasets, footfall/internal/imports]
        warehouse:
          list-mode: lax
          files: ["${config-path}/internal/warehouse/**", "!$test", "!**/warehousetest/**", "!**/reportstest/**"]
          deny: *ours
          allow: [footfall/actors, footfall/behavior, footfall/inference, footfall/internal/datasets, footfall/internal/warehouse, footfall/messages, footfall/store]
        deploy-local:
          list-mode: lax
          files: ["${config-path}/deploy/local/**", "!$test"]
          deny: *ours
          allow: [footfall/client, footfall/deploy/local, footfall/messages]
        node:
          list-mode: lax
          files: ["${config-path}/node/**", "!$test"]
          deny:
            - {pkg: footfall/cmd, desc: "the commands import the node, not the other way round"}
            - {pkg: footfall/deploy, desc: "for tests, benchmarks and targets of the Makefile"}
        footfall:
          list-mode: lax
          files: ["${config-path}/cmd/footfall/**"]
          deny:
            - {pkg: footfall/inference/tensorflow, desc: "the command line links no TensorFlow"}
            - {pkg: footfall/internal/warehouse/duckdb, desc: "the command line links no DuckDB"}
        # Only one package uses the binding itself.
        tensorflow:
          list-mode: lax
          files: ["$all", "!${config-path}/inference/tensorflow/**"]
          deny:
            - {pkg: github.com/galeone, desc: "TensorFlow is reached through footfall/inference/tensorflow"}
        duckdb:
          list-mode: lax
          files: ["$all", "!${config-path}/internal/warehouse/duckdb/**"]
          deny:
            - {pkg: github.com/duckdb, desc: "DuckDB is reached through footfall/internal/warehouse/duckdb"}

    errcheck:
      exclude-functions:
        # An error from closing a reader or a connection needs no handling.
        - (io.ReadCloser).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - (*archive/zip.ReadCloser).Close
        # Printing to a terminal or an in-memory writer.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln

    exhaustive:
      default-signifies-exhaustive: true

    forbidigo:
      analyze-types: true
      exclude-godoc-examples: true
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait for the condition itself, or use an injected clock
        # Only in behavior, cluster and actors: see the exclusions.
        - pattern: ^time\.(Now|Since|Until)$
          msg: this package gets its clock from its caller
        - pattern: ^(prometheus|promauto)\.(MustRegister|Register|DefaultRegisterer|DefaultGatherer)$
          msg: the registerer is injected
        - pattern: ^(fmt\.Print(|f|ln)|print|println)$
          msg: only the commands print; log with slog

    govet:
      enable-all: true
      disable: [fieldalignment, shadow]

    nolintlint:
      require-explanation: true
      require-specific: true

    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: early-return
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: var-declaration
        - name: var-naming
          arguments:
            - []
            - []
            - [{skip-package-name-checks: true}]

    sloglint:
      static-msg: true
      no-mixed-args: true
      key-naming-case: snake

    staticcheck:
      checks: [all, "-ST1000"] # revive asks for package comments

    testifylint:
      # Floats of ours are reproducible to the bit, and tests say so.
      disable: [float-compare]

    usetesting:
      context-background: true
      context-todo: true
      os-temp-dir: true

  exclusions:
    generated: strict
    warn-unused: false
    rules:
      - linters: [forbidigo]
        text: this package gets its clock from its caller
        path-except: ^(behavior|cluster|actors)/
      # Tests of actors run in a synctest bubble, whose clock is driven.
      - linters: [forbidigo]
        text: this package gets its clock from its caller
        path: ^actors/.*_test\.go$
      - linters: [forbidigo]
        text: only the commands print
        path: ^(cmd|docs/recipes)/
      # A test that ends does not care how its files close; its helpers need no doc comments and may take less than a signature
      # gives them; its switches name the cases that it is about.
      - linters: [errcheck]
        text: \.Close
        path: _test\.go$
      - linters: [revive]
        text: ^(exported|unused-parameter)
        path: _test\.go$
      - linters: [exhaustive]
        path: _test\.go$

formatters:
  enable: [gofumpt, gci]
  settings:
    gofumpt:
      module-path: footfall
    gci:
      sections: [standard, default, localmodule]
  exclusions:
    generated: strict
