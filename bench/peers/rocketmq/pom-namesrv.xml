<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>peers</groupId><artifactId>rocketmq-namesrv-peer</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <!-- the newest version for which both name server and tools are available; it is compatible with the broker -->
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-namesrv</artifactId><version>5.1.4</version></dependency>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-tools</artifactId><version>5.1.4</version></dependency>
  </dependencies>
</project>
