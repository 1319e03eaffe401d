import { execFileSync, spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { detectChecks } from '../../src/features/runs/checks/io/detection/detect.ts';
import { treeOnDisk } from '../../src/features/runs/checks/io/detection/redetect.ts';
import { runCheck } from '../../src/features/runs/checks/io/run.ts';
import { writeFiles, userWith } from '../features/runs/checks/installing.ts';
import { BIN } from '../support/cli.ts';

// Only in CI: plugins come from the registry, and go to the user's local repository.
const hasMaven =
  process.env.CI !== undefined && spawnSync('sh', ['-c', 'command -v mvn']).status === 0;

const plugin = (name: string, version: string) =>
  `<plugin><artifactId>maven-${name}-plugin</artifactId><version>${version}</version></plugin>`;
const pom = (junit: string) => `<project><modelVersion>4.0.0</modelVersion>
<groupId>t</groupId><artifactId>t</artifactId><version>1</version>
<properties><maven.compiler.release>11</maven.compiler.release></properties>
<dependencies><dependency><groupId>junit</groupId><artifactId>junit</artifactId><version>${junit}</version></dependency></dependencies>
<build><plugins>${plugin('resources', '3.3.1')}${plugin('compiler', '3.11.0')}${plugin('surefire', '3.2.5')}</plugins></build></project>`;
/** Maven starts seven times, and each run ends before the optimizing compiler pays off. */
const SHORT_LIVED_JVM = '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC\n';
const TEST = 'src/test/java/ATest.java';
const tests = (body: string) =>
  `public class ATest { @org.junit.Test public void one() {} @org.junit.Test public void two() { ${body} } }`;

describe.skipIf(!hasMaven)('a Maven project (needs mvn and its registry)', () => {
  it('is checked offline, and a changed dependency is downloaded only when it may be', async () => {
    const user = await userWith({
      '.mvn/jvm.config': SHORT_LIVED_JVM,
      'pom.xml': pom('4.13.2'),
      [TEST]: tests(''),
    });
    const { repository } = user;
    execFileSync('mvn', ['-B', '-q', 'test'], { cwd: repository.top });
    const [spec] = (await detectChecks(repository.top, await treeOnDisk(repository.top))).checks;

    const edits = { 'pom.xml': pom('4.13-rc-2'), [TEST]: tests('org.junit.Assert.fail();') };
    const env = process.env;
    expect((await user.checkout(edits, { env })).problem?.kind).toBe('needs-network');
    const dependencies = await user.checkout(edits, { env, online: true });
    expect(dependencies.problem).toBeNull();

    const checkout = {
      directory: dependencies.clone,
      source: repository.top,
      temp: repository.home,
    };
    const options = { ...repository.io('k'), sandbox: 'none' as const, env, passEnv: [] };
    expect((await runCheck(spec!, checkout, options)).cause).toMatch(/^Maven lacks junit:junit/);
    const run = () => runCheck(spec!, { ...checkout, dependencies }, options);
    expect(await run()).toMatchObject({
      status: 'red',
      tests: { 'ATest > one': 'pass', 'ATest > two': 'fail' },
    });
    await writeFiles(dependencies.clone, { [TEST]: tests('missing();') });
    expect(await run()).toMatchObject({
      cause: expect.stringMatching(/ATest\.java:\[1,\d+\] cannot find symbol/),
      findings: ['t: its tests did not compile or load'],
    });
  }, 600_000);

  it('is verified despite Checkstyle, from a moved local repository and without the secrets in MAVEN_OPTS', async () => {
    // The change itself obeys these rules. An early return breaks ReturnCount in any formatting.
    const rules =
      '<module name="NeedBraces"/><module name="ReturnCount"><property name="max" value="1"/></module>';
    const checkstyle = `<plugin><artifactId>maven-checkstyle-plugin</artifactId><version>3.3.1</version>
<executions><execution><phase>process-sources</phase><goals><goal>check</goal></goals></execution></executions>
<configuration><checkstyleRules><module name="Checker"><module name="TreeWalker">${rules}</module></module></checkstyleRules></configuration></plugin>`;
    const { repository } = await userWith({
      '.gitignore': 'target\n',
      '.mvn/jvm.config': SHORT_LIVED_JVM,
      'pom.xml': pom('4.13.2').replace('</plugins>', `${checkstyle}</plugins>`),
      'src/main/java/A.java': 'class A {\n}\n',
      [TEST]: tests(''),
    });
    const MAVEN_OPTS = `-Dmaven.repo.local=${repository.home}/moved -Ddeploy.password=hunter2`;
    const env = { ...process.env, MAVEN_OPTS, SKEIN_CACHE: `${repository.home}/cache` };
    const options = { cwd: repository.top, env, encoding: 'utf8' } as const;
    execFileSync('mvn', ['-B', '-q', 'test'], options);
    repository.git(['add', '-A']);
    repository.git(['commit', '--allow-empty', '-m', 'start']);
    const agent = `echo "$MAVEN_OPTS"
printf 'class A {\\n  static int twice(int n) {\\n    return 2 * n;\\n  }\\n}\\n' >src/main/java/A.java
echo 'public class NewTest { @org.junit.Test public void t() { org.junit.Assert.assertEquals(4, A.twice(2)); } }' >src/test/java/NewTest.java`;
    const args = [BIN, 'run', '-m', 'Add twice()', '--agent', agent, '--max-attempts', '1'];
    const { stdout } = spawnSync(process.execPath, args, options);
    expect(JSON.parse(stdout).tasks, stdout).toMatchObject([
      {
        state: 'landed',
        verifiedBy: [expect.stringContaining('NewTest > t')],
        lastMessage: expect.stringMatching(/moved$/),
      },
    ]);
  }, 600_000);
});
