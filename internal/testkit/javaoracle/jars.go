package javaoracle

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// Group is the Maven group of RocketMQ since 4.0.
const Group = "org.apache.rocketmq"

// SDK and VersionSDK name the gRPC SDK for Java that the tests run.
const SDK, VersionSDK = "rocketmq-client-java", "5.2.2"

// Jars returns the directory with the server jars of a version. It lets Maven fetch them when they are not in
// cacheDir.
func Jars(ctx context.Context, cacheDir, version string) (string, error) {
	return Fetch(ctx, cacheDir, "java-server", Group, version, "rocketmq-namesrv", "rocketmq-broker")
}

// ProxyJars is Jars for the proxy, which wants other versions of what servers share.
func ProxyJars(ctx context.Context, cacheDir, version string) (string, error) {
	return Fetch(ctx, cacheDir, "java-proxy", Group, version, "rocketmq-proxy")
}

// SDKJars is Jars for the gRPC SDK.
func SDKJars(ctx context.Context, cacheDir string) (string, error) {
	return Fetch(ctx, cacheDir, SDK, Group, VersionSDK, SDK)
}

// Fetch returns a directory below cacheDir with the jars of some artifacts and of their dependencies. The name and the
// version identify it. Maven runs once at a time for a cacheDir, also if several processes ask.
func Fetch(ctx context.Context, cacheDir, name, group, version string, artifacts ...string) (string, error) {
	dir := filepath.Join(cacheDir, name+"-"+version)
	lib, done := filepath.Join(dir, "lib"), filepath.Join(dir, ".done")
	if _, err := os.Stat(done); err == nil {
		return lib, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	lock, err := os.Open(cacheDir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("javaoracle: lock %s: %w", cacheDir, err)
	}
	if _, err := os.Stat(done); err == nil {
		return lib, nil
	}
	pom := filepath.Join(dir, "pom.xml")
	var list strings.Builder
	for _, artifact := range artifacts {
		fmt.Fprintf(&list, dependency, group, artifact, version)
	}
	text := fmt.Sprintf(serverPOM, list.String())
	if err := os.WriteFile(pom, []byte(text), 0o644); err != nil {
		return "", err
	}
	mvn := exec.CommandContext(ctx, "mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies",
		"-DincludeScope=runtime", "-DoutputDirectory="+lib)
	mvn.Env = append(os.Environ(), "MAVEN_OPTS=-XX:TieredStopAtLevel=1 "+os.Getenv("MAVEN_OPTS"))
	if out, err := mvn.CombinedOutput(); err != nil {
		return "", fmt.Errorf("javaoracle: mvn for %s: %w\n%s", version, err, out)
	}
	return lib, os.WriteFile(done, nil, 0o644)
}

const serverPOM = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>skylark</groupId>
  <artifactId>java-server</artifactId>
  <version>1</version>
  <dependencies>
%s  </dependencies>
</project>
`

const dependency = `    <dependency>
      <groupId>%s</groupId>
      <artifactId>%s</artifactId>
      <version>%s</version>
    </dependency>
`
