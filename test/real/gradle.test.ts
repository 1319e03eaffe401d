import { execFileSync, spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { environment, skein } from '../features/runs/process.ts';
import { repository } from '../features/runs/repositories.ts';

// Only in CI: JUnit comes from the registry.
const hasGradle =
  process.env.CI !== undefined && spawnSync('sh', ['-c', 'command -v gradle']).status === 0;

const BUILD =
  'plugins { id("java") }\nrepositories { mavenCentral() }\ndependencies { testImplementation("junit:junit:4.13.2") }\n';
/** Each run ends before the optimizing compiler pays off. */
const JVM_FLAGS = '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC';
const testClass = (name: string, body: string) =>
  `public class ${name} { @org.junit.Test public void holds() { ${body}; } }\n`;

describe.skipIf(!hasGradle)(
  'a Gradle project (needs gradle and its registry)',
  { timeout: 900_000 },
  () => {
    it("is tested offline in the sandbox with the user's cache, across Groovy and Kotlin subprojects", async () => {
      const top = repository('gradle', {
        '.gitignore': 'build/\n.gradle/\n',
        'gradle.properties': `org.gradle.jvmargs=${JVM_FLAGS}\n`,
        'settings.gradle': 'include("broken", "fee")\n',
        'broken/build.gradle.kts': BUILD,
        'broken/src/test/java/BrokenTest.java': testClass('BrokenTest', 'org.junit.Assert.fail()'),
        'fee/build.gradle': BUILD,
        'fee/src/main/java/Fee.java': 'class Fee { static int of(int n) { return n / 10; } }\n',
        'fee/src/test/java/FeeTest.java': testClass('FeeTest', 'assert Fee.of(50) == 5'),
      });
      const env = { GRADLE_USER_HOME: `${environment(top).HOME}/gradle`, GRADLE_OPTS: JVM_FLAGS };
      execFileSync('gradle', ['--no-daemon', '-q', ':fee:test', ':broken:testClasses'], {
        cwd: top,
        env: { ...process.env, ...env },
      });

      const agent =
        "sh:echo 'class Fee { static int of(int n) { return n % 10; } }' > fee/src/main/java/Fee.java";
      const { document, out } = await skein(
        top,
        ['run', '-m', 'Tidy', '--agent', agent, '--max-attempts', '1'],
        env,
      ).ended;
      expect(document, out).toMatchObject({
        baseline: { verdicts: [{ check: 'gradle test', passed: 1, failed: 1 }] },
        tasks: [
          {
            attempts: [
              { violations: [{ rule: 'test-failed', detail: 'gradle test: FeeTest > holds' }] },
            ],
          },
        ],
      });
    });
  },
);
