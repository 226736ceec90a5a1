# golangci-lint v2, the version that the Makefile pins. `make lint` runs it, `make fmt` applies its formatters.
version: "2"

run:
  timeout: 15m
  relative-path-mode: cfg

linters:
  default: none
  enable:
    # Mistakes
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
    # Imports go one way (docs/design/architecture.md). `allow` is all that a package and its sub-packages may import of ours; the longer
    # of two matching paths decides. Tests may also use the real stores and the real servers of deploy/local.
    #
    #	cmd, bench, node                               join the parts
    #	api  backup  delivery  learning  warehouse     do not import each other
    #	actors  cluster  datasets  inference  rabbitmq  store   do not import each other
    #	audiences  trackers                            rules and decisions: no I/O, no clock, but in audiences/registry and trackers/usage
    #	behavior
    #	messages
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
          files: ["${config-path}/behavior/**"]
          deny: *ours
          allow: [footfall/behavior, footfall/messages]
        client:
          list-mode: lax
          files: ["${config-path}/client/**", "!$test"]
          deny: *ours
          allow: [footfall/client, footfall/messages]
        trackers:
          list-mode: lax
          files: ["${config-path}/internal/trackers/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/trackers, footfall/messages, footfall/store$]
        audiences:
          list-mode: lax
          files: ["${config-path}/actors/audiences/**", "!$test"]
          deny: *ours
          allow: [footfall/actors/audiences, footfall/behavior, footfall/messages]
        audiences-tests:
          list-mode: lax
          files: ["${config-path}/actors/audiences/**_test.go"]
          deny: *ours
          allow: [footfall/actors/audiences, footfall/behavior, footfall/messages, footfall/store]
        actors:
          list-mode: lax
          files: ["${config-path}/actors/**", "!$test"]
          deny: *ours
          allow: [footfall/actors, footfall/actors/audiences, footfall/behavior, footfall/messages, footfall/store$]
        actors-tests:
          list-mode: lax
          files: ["${config-path}/actors/**_test.go"]
          deny: *ours
          allow: [footfall/actors, footfall/actors/audiences, footfall/behavior, footfall/messages, footfall/store, footfall/deploy/local]
        cluster:
          list-mode: lax
          files: ["${config-path}/cluster/**", "!$test"]
          deny: *ours
          allow: [footfall/cluster, footfall/behavior, footfall/messages, footfall/store$]
        cluster-tests:
          list-mode: lax
          files: ["${config-path}/cluster/**_test.go"]
          deny: *ours
          allow: [footfall/cluster, footfall/behavior, footfall/messages, footfall/store, footfall/deploy/local]
        datasets:
          list-mode: lax
          files: ["${config-path}/internal/datasets/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/datasets, footfall/client, footfall/behavior, footfall/messages]
        datasets-tests:
          list-mode: lax
          files: ["${config-path}/internal/datasets/**_test.go"]
          deny: *ours
          allow: [footfall/internal/datasets, footfall/client, footfall/behavior, footfall/messages, footfall/store, footfall/deploy/local]
        inference:
          list-mode: lax
          files: ["${config-path}/inference/**", "!$test"]
          deny: *ours
          allow: [footfall/inference, footfall/behavior, footfall/messages]
        inference-tests:
          list-mode: lax
          files: ["${config-path}/inference/**_test.go"]
          deny: *ours
          allow: [footfall/inference, footfall/behavior, footfall/messages, footfall/store, footfall/deploy/local]
        rabbitmq:
          list-mode: lax
          files: ["${config-path}/internal/rabbitmq/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/rabbitmq, footfall/behavior, footfall/messages]
        rabbitmq-tests:
          list-mode: lax
          files: ["${config-path}/internal/rabbitmq/**_test.go"]
          deny: *ours
          allow: [footfall/internal/rabbitmq, footfall/behavior, footfall/messages, footfall/store, footfall/deploy/local]
        store:
          list-mode: lax
          files: ["${config-path}/store/**", "!$test"]
          deny: *ours
          allow: [footfall/store, footfall/behavior, footfall/messages]
        store-tests:
          list-mode: lax
          files: ["${config-path}/store/**_test.go"]
          deny: *ours
          allow: [footfall/store, footfall/behavior, footfall/messages, footfall/store, footfall/deploy/local]
        api:
          list-mode: lax
          files: ["${config-path}/internal/api/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/api, footfall/docs, footfall/internal/trackers, footfall/actors, footfall/actors/audiences, footfall/cluster, footfall/internal/datasets, footfall/inference, footfall/internal/rabbitmq, footfall/store, footfall/behavior, footfall/messages]
        backup:
          list-mode: lax
          files: ["${config-path}/internal/backup/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/backup, footfall/actors, footfall/actors/audiences, footfall/cluster, footfall/internal/datasets, footfall/inference, footfall/internal/rabbitmq, footfall/store, footfall/behavior, footfall/messages]
        delivery:
          list-mode: lax
          files: ["${config-path}/internal/delivery/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/delivery, footfall/actors, footfall/actors/audiences, footfall/internal/rabbitmq, footfall/store, footfall/behavior, footfall/messages]
        learning:
          list-mode: lax
          files: ["${config-path}/internal/learning/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/learning, footfall/actors, footfall/actors/audiences, footfall/cluster, footfall/internal/datasets, footfall/inference, footfall/internal/rabbitmq, footfall/store, footfall/behavior, footfall/messages]
        warehouse:
          list-mode: lax
          files: ["${config-path}/internal/warehouse/**", "!$test"]
          deny: *ours
          allow: [footfall/internal/warehouse, footfall/actors, footfall/actors/audiences, footfall/cluster, footfall/internal/datasets, footfall/inference, footfall/internal/rabbitmq, footfall/store, footfall/behavior, footfall/messages]
        deploy-local:
          list-mode: lax
          files: ["${config-path}/deploy/local/**"]
          deny: *ours
          allow: [footfall/deploy/local, footfall/client, footfall/messages]
        node:
          list-mode: lax
          files: ["${config-path}/node/**", "!$test"]
          deny:
            - {pkg: footfall/cmd, desc: "the commands import the node, not the other way round"}
            - {pkg: footfall/tools/bench, desc: "benchmarks measure the node; it has no code for them"}
            - {pkg: footfall/deploy/local, desc: "for tests, benchmarks and targets of the Makefile"}
        bench:
          list-mode: lax
          files: ["${config-path}/tools/bench/**"]
          deny:
            - {pkg: footfall/cmd, desc: "the commands import the benchmarks, not the other way round"}
        footfall:
          list-mode: lax
          files: ["${config-path}/cmd/footfall/**"]
          deny:
            - {pkg: footfall/inference/tensorflow, desc: "the command line links no TensorFlow"}
        # The same for what links it in the first place.
        tensorflow:
          list-mode: lax
          files: ["$all", "!${config-path}/inference/tensorflow/**"]
          deny:
            - {pkg: github.com/galeone, desc: "TensorFlow is reached through footfall/inference/tensorflow"}

    errcheck:
      exclude-functions:
        # Closing what was only read, or a connection: there is nothing left to do about an error.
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
          msg: wait for the thing itself, or on an injected clock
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
