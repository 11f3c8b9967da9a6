plugins {
    java
}

repositories {
    mavenCentral()
    mavenLocal { content { includeGroup("io.kbroker") } }
}

val system = if (System.getProperty("os.name") == "Mac OS X") "macos" else "linux"
val cpu = System.getProperty("os.arch").replace("amd64", "x86_64")

dependencies {
    testImplementation("io.kbroker:kbroker-test:0.26.0")
    testRuntimeOnly("io.kbroker:kbroker-$system-$cpu:0.26.0")
}

tasks.test {
    systemProperties(providers.systemPropertiesPrefixedBy("kbroker.").get())
    outputs.upToDateWhen { false }
    systemProperty("kbroker.gradle", "true")
}

dependencies {
    implementation("org.apache.kafka:kafka-clients:4.4.0")
    testImplementation("org.junit.jupiter:junit-jupiter:6.1.3")
    testRuntimeOnly("org.junit.platform:junit-platform-launcher")
}

tasks.test {
    useJUnitPlatform()
    testLogging.setExceptionFormat("full") // shows the checker's findings in the console
}

tasks.register<JavaExec>("kbrokerLink") {
    classpath(configurations.testRuntimeClasspath)
    mainClass = "io.kbroker.Link"
}
