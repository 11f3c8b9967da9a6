// The producers in Go. ../__init__.py describes their input.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"log"
	"os"
	"strings"
	"time"
)

const linger = 50 * time.Millisecond

// Each library adds itself, so that a module can build only the files whose library it has.
var libraries = map[string]func(bootstrap, topic, codec string, values [][]byte){}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	for runs := bufio.NewScanner(os.Stdin); runs.Scan(); {
		words := strings.Split(runs.Text(), "\t")
		content, err := os.ReadFile(words[3])
		must(err)
		libraries[os.Args[1]](words[0], words[1], words[2], bytes.Split(content, []byte("\n")))
		fmt.Println("done")
	}
}
