<!-- All jars that the interop tests have from Maven: `mvn package`. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>threadkeeper.test</groupId>
  <artifactId>interop</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <modules>
    <module>apache-3.9</module>
    <module>apache-kafka</module>
  </modules>
</project>
