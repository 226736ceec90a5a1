package check

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// The workflows of GitHub use actions only by their commit, give no job more permissions than it
// names, and run only targets of the Makefile, so that people and other services can do the same.
// make lint checks their syntax.
func TestGitHubWorkflows(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(top(t), ".github/workflows/*.yml"))
	require.NoError(t, err)
	require.Len(t, files, 3)
	for _, file := range files {
		var workflow struct {
			Permissions map[string]string `json:"permissions"`
			Jobs        map[string]struct {
				Steps []struct {
					Uses string `json:"uses"`
					Run  string `json:"run"`
				} `json:"steps"`
			} `json:"jobs"`
		}
		readYAML(t, file, &workflow)
		require.NotNil(t, workflow.Permissions, file)
		for what, level := range workflow.Permissions {
			require.Equal(t, "read", level, "%s: only the job that needs it may write %s", file, what)
		}
		for _, job := range workflow.Jobs {
			for _, step := range job.Steps {
				if step.Uses != "" {
					require.Regexp(t, `^[^@]+@[0-9a-f]{40}$`, step.Uses)
				} else {
					requireTarget(t, step.Run)
				}
			}
		}
	}
}

func TestGitLabPipeline(t *testing.T) {
	jobs := gitLabJobs(t)
	require.Equal(t, []string{"make test"}, jobs["test"].Script)
	require.Equal(t, []string{"make release", "make publish"}, jobs["release"].Script)
	for _, job := range jobs {
		for _, line := range job.Script {
			requireTarget(t, line)
		}
	}
}

type gitLabJob struct {
	Stage  string   `json:"stage"`
	Script []string `json:"script"`
}

func gitLabJobs(t *testing.T) map[string]gitLabJob {
	t.Helper()
	var file map[string]json.RawMessage
	readYAML(t, filepath.Join(top(t), ".gitlab-ci.yml"), &file)
	delete(file, "stages") // the only key that is not a mapping
	jobs := map[string]gitLabJob{}
	for name, text := range file {
		var job gitLabJob
		require.NoError(t, json.Unmarshal(text, &job), name)
		jobs[name] = job
	}
	return jobs
}

// Jenkins, GitLab and GitHub run the same stages for models, each one target of the Makefile.
func TestPipelinesOfModels(t *testing.T) {
	type stage struct{ name, command string }
	want := []stage{{"test", "make test-python"}}
	for _, name := range []string{"train", "evaluate", "gate", "publish", "deploy"} {
		want = append(want, stage{name, "make models-" + name})
	}
	for _, s := range want {
		requireTarget(t, s.command)
	}

	jenkins, err := os.ReadFile(filepath.Join(top(t), "Jenkinsfile"))
	require.NoError(t, err)
	var have []stage
	for _, m := range regexp.MustCompile(`stage\('(.*)'\) \{\s+steps \{\s+sh '(.*)'`).FindAllStringSubmatch(string(jenkins), -1) {
		have = append(have, stage{m[1], m[2]})
	}
	require.Equal(t, want, have)

	have = nil
	jobs := gitLabJobs(t)
	for _, s := range want {
		job := jobs["models-"+s.name]
		have = append(have, stage{job.Stage, strings.Join(job.Script, "\n")})
	}
	require.Equal(t, want, have)

	have = nil
	var workflow struct {
		Jobs map[string]struct {
			Steps []struct{ Name, Run string } `json:"steps"`
		} `json:"jobs"`
	}
	readYAML(t, filepath.Join(top(t), ".github/workflows/models.yml"), &workflow)
	for _, step := range workflow.Jobs["models"].Steps {
		if step.Run != "" {
			have = append(have, stage{step.Name, step.Run})
		}
	}
	require.Equal(t, want, have)
}

func readYAML(t *testing.T, file string, into any) {
	t.Helper()
	body, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(body, into))
}

// requireTarget fails unless a command is make with one existing target.
func requireTarget(t *testing.T, command string) {
	t.Helper()
	target, ok := strings.CutPrefix(strings.TrimSpace(command), "make ")
	require.True(t, ok, command)
	makefile, err := os.ReadFile(filepath.Join(top(t), "Makefile"))
	require.NoError(t, err)
	require.Regexp(t, `(?m)^([a-z-]+ )*`+target+`( [a-z-]+)*:( |$)`, string(makefile))
}
