package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// ErrNoRabbitMQ reports that RabbitMQ is not installed, and how to install it.
var ErrNoRabbitMQ = errors.New("RabbitMQ is missing: run make rabbitmq-install")

// rabbitmq is an installation of RabbitMQ.
type rabbitmq struct {
	// home contains the folder sbin with the scripts. Scripts on PATH may be wrappers that switch
	// to the user of the machine's own broker.
	home    string
	version string
	// epmd is Erlang's port mapper.
	epmd string
}

// debianRabbitMQ is a variable for tests.
var debianRabbitMQ = "/usr/lib/rabbitmq/lib/rabbitmq_server-*"

// findRabbitMQ looks in a conda environment. Without one it looks in the folder of Debian's
// package, then for rabbitmq-server on PATH.
func findRabbitMQ(prefix string) (rabbitmq, error) {
	if prefix != "" {
		return rabbitmqAt(filepath.Join(prefix, "lib", "rabbitmq"), filepath.Join(prefix, "bin", "epmd"))
	}
	homes, _ := filepath.Glob(debianRabbitMQ) // the pattern is valid
	slices.Reverse(homes)
	if path, err := exec.LookPath("rabbitmq-server"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil {
			homes = append(homes, filepath.Dir(filepath.Dir(path)))
		}
	}
	for _, home := range homes {
		// A wrapper has no such script beside it.
		if _, err := os.Stat(filepath.Join(home, "sbin", "rabbitmq-env")); err == nil {
			return rabbitmqAt(home, "epmd")
		}
	}
	return rabbitmq{}, ErrNoRabbitMQ
}

// rabbitmqAt describes the installation in the folder home. epmd is a path, or a name on PATH.
func rabbitmqAt(home, epmd string) (_ rabbitmq, err error) {
	r := rabbitmq{home: home}
	if apps, _ := filepath.Glob(filepath.Join(home, "plugins", "rabbit-*")); len(apps) > 0 {
		r.version = strings.TrimSuffix(strings.TrimPrefix(filepath.Base(apps[0]), "rabbit-"), ".ez")
	}
	if r.epmd, err = exec.LookPath(epmd); err != nil {
		return rabbitmq{}, fmt.Errorf("epmd of Erlang is missing: %w", err)
	}
	return r, nil
}

func (r rabbitmq) script(name string) string { return filepath.Join(r.home, "sbin", name) }

// env is the whole environment of the broker and its tools, so that no setting of the machine's own
// broker applies.
func (b *Broker) env() []string {
	f, schedulers := b.files, "2:2"
	if b.options.Prefix != "" {
		schedulers = "1:1" // such brokers run in threes
	}
	return []string{
		// Erlang is beside its port mapper.
		"PATH=" + filepath.Dir(b.found.epmd) + string(os.PathListSeparator) + os.Getenv("PATH"),
		"LANG=C.UTF-8",
		"HOME=" + b.home(),
		"TMPDIR=" + os.TempDir(),
		"ERL_EPMD_PORT=" + strconv.Itoa(b.port.epmd),
		"ERL_EPMD_ADDRESS=127.0.0.1",
		"ERL_CRASH_DUMP_SECONDS=0",
		"RABBITMQ_NODENAME=" + b.Name(),
		"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1",
		"RABBITMQ_NODE_PORT=" + strconv.Itoa(b.port.amqp),
		"RABBITMQ_DIST_PORT=" + strconv.Itoa(b.port.dist),
		"RABBITMQ_CONFIG_FILE=" + f.config(),
		"RABBITMQ_ADVANCED_CONFIG_FILE=" + f.path("advanced.config"),
		"RABBITMQ_CONF_ENV_FILE=" + f.path("rabbitmq-env.conf"),
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + f.plugins(),
		"RABBITMQ_GENERATED_CONFIG_DIR=" + f.path("config"),
		"RABBITMQ_SCHEMA_DIR=" + f.path("schema"),
		"RABBITMQ_MNESIA_BASE=" + f.data(),
		"RABBITMQ_PID_FILE=" + f.path("pid"),
		"RABBITMQ_LOG_BASE=" + f.dir,
		"RABBITMQ_LOGS=-",
		// The start script then replaces itself with the broker, so that its process is the
		// broker's.
		"RUNNING_UNDER_SYSTEMD=true",
		// Few threads, not bound to cores. The port mapper runs already.
		"RABBITMQ_SCHEDULER_BIND_TYPE=u",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S " + schedulers + " -start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
		"RABBITMQ_CTL_ERL_ARGS=+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false",
	}
}

// Control runs rabbitmqctl for this broker, such as Control(ctx, "set_vm_memory_high_watermark",
// "0"), and returns its output. It takes a second or two.
func (b *Broker) Control(ctx context.Context, args ...string) (string, error) {
	return b.Run(ctx, "rabbitmqctl", args...)
}

// Run runs one of RabbitMQ's tools for this broker, such as rabbitmq-streams, and returns its
// output.
func (b *Broker) Run(ctx context.Context, tool string, args ...string) (string, error) {
	return b.run(ctx, b.found.script(tool), append([]string{"--quiet"}, args...)...)
}

// Shell runs a command line as on the broker's machine, and returns its output.
func (b *Broker) Shell(ctx context.Context, command string) (string, error) {
	return b.run(ctx, "sh", "-ec", `PATH="$0:$PATH"; `+command, b.found.script(""))
}

func (b *Broker) run(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Dir = b.env(), b.files.dir
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", filepath.Base(program), strings.Join(args, " "), err, strings.TrimSpace(stderr.String()+string(out)))
	}
	return strings.TrimSpace(string(out)), nil
}

// Eval evaluates an Erlang expression in the broker and returns its value as text.
func (b *Broker) Eval(ctx context.Context, expression string) (string, error) {
	return b.Control(ctx, "eval", expression)
}

// Settle makes the broker write its list of queues to disk, which it otherwise does twice a second.
// A quorum queue or stream that was declared after the last write is damaged by Kill: it still
// exists, but accepts no messages, and confirmed ones are lost. Call Settle between declaring
// queues and Kill. Nodes that create a log wait for the write by themselves.
func (b *Broker) Settle(ctx context.Context) error {
	_, err := b.Eval(ctx, "[ok = dets:sync(Table) || Table <- dets:all()].")
	return err
}

// VHost creates a virtual host, in which the users have the same permissions as in "/", and returns
// the first user's URL for it. Tests that share a broker use a virtual host each, so that they can
// use the same names. A name in [BrokerOptions.VHosts] exists already, which saves seconds.
func (b *Broker) VHost(ctx context.Context, name string) (string, error) {
	url := b.URLIn(name, b.options.Users[0].Name)
	if slices.Contains(b.options.VHosts, name) {
		return url, nil
	}
	if _, err := b.Control(ctx, "add_vhost", name); err != nil {
		return "", err
	}
	for _, u := range b.options.Users {
		if !u.hasPermissions() {
			continue
		}
		if _, err := b.Control(ctx, "set_permissions", "--vhost", name, u.Name, u.Configure, u.Write, u.Read); err != nil {
			return "", err
		}
	}
	return url, nil
}
