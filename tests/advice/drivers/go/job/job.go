// Package job reads the jobs of a driver and writes their results. ../../__init__.py describes the jobs.
package job

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// Last is the value that ends a consumer.
const Last = "4"

// BatchGap is longer than any library lingers by default, so that each record gets a batch of its own.
const BatchGap = 50 * time.Millisecond

// Values are what a producer sends.
var Values = []string{"0", "1", "2", "3", Last}

// Job is a job with its results so far.
type Job struct {
	Name      string   `json:"name"`
	Bootstrap string   `json:"bootstrap"`
	Action    string   `json:"action"`
	Values    []string `json:"values"`
	Errors    []string `json:"errors"`
}

func (job *Job) Brokers() []string { return strings.Split(job.Bootstrap, ",") }
func (job *Job) Input() string     { return job.Name + "-in" }
func (job *Job) Output() string    { return job.Name + "-out" }

// Process notes a value, or fails if it is the poison record.
func (job *Job) Process(value []byte) error {
	if string(value) == "poison" {
		return errors.New("poison")
	}
	job.Values = append(job.Values, string(value))
	return nil
}

// Run does each job in a goroutine of its own.
func Run(actions map[string]func(*Job) error) {
	var jobs []*Job
	if err := json.NewDecoder(os.Stdin).Decode(&jobs); err != nil {
		panic(err)
	}
	results, err := os.OpenFile("results", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		panic(err)
	}
	var running sync.WaitGroup
	for _, job := range jobs {
		job.Values, job.Errors = []string{}, []string{}
		running.Go(func() {
			if err := actions[job.Action](job); err != nil {
				job.Errors = append(job.Errors, err.Error())
			}
			line, _ := json.Marshal(job)
			fmt.Fprintln(results, string(line))
		})
	}
	running.Wait()
}
