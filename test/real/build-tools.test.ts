/** Cargo, Maven and Gradle, called as in CI, continue after a failing test binary or module. */
import { spawnSync } from 'node:child_process';
import { homedir } from 'node:os';
import { describe, expect, it } from 'vitest';
import { hookedProject } from '../features/runs/checks/hooked-project.ts';

const has = (program) => spawnSync('sh', ['-c', `command -v ${program}`]).status === 0;

describe('a build tool continues after a failure', { timeout: 300_000 }, () => {
  it
    .skipIf(!has('cargo'))
    .for(['cargo test', 'cargo -q test --no-fail-fast -- --format pretty', 'make'])(
    'in `%s` (needs cargo)',
    async (command) => {
      const at = hookedProject({
        'Cargo.toml': '[package]\nname = "p"\nversion = "0.1.0"\nedition = "2021"\n',
        Makefile: 'test:\n\tcargo --offline test -- --test-threads 1\n',
        'src/lib.rs': '#[test] fn first() { panic!() }',
        'tests/later.rs': '#[test] fn later() {}\n#[test] #[ignore = "no account"] fn paid() {}',
      });
      expect(
        await at.check(
          `RUSTUP_HOME=${process.env.RUSTUP_HOME ?? `${homedir()}/.rustup`} ${command}`,
        ),
      ).toMatchObject({
        status: 'red',
        tests: { first: 'fail', later: 'pass', paid: 'skip' },
        skips: { reasons: ['no account'] },
      });
    },
  );

  // Each module fails for want of a plugin, which needs no registry.
  it.skipIf(!has('mvn'))('in each module of Maven (needs mvn)', async () => {
    const pom = (name, more = '') =>
      `<project><modelVersion>4.0.0</modelVersion><groupId>t</groupId><artifactId>${name}</artifactId><version>1</version>${more}</project>`;
    const at = hookedProject({
      'pom.xml': pom(
        'root',
        '<packaging>pom</packaging><modules><module>a</module><module>b</module></modules>',
      ),
      'a/pom.xml': pom('a'),
      'b/pom.xml': pom('b'),
    });
    const verdict = await at.check(
      'mvn -B -o -Dmaven.repo.local=empty test | grep -c " FAILURE \\["',
    );
    expect(verdict.tail.trim()).toBe('2');
  });

  it.skipIf(!has('gradle'))('in each task of Gradle (needs gradle)', async () => {
    const at = hookedProject({
      'build.gradle': "task a { doLast { assert false } }\ntask b { doLast { println 'b ran' } }\n",
    });
    expect(
      (await at.check('gradle -g .home --offline --no-daemon a b | grep "b ran"')).status,
    ).toBe('green');
  });
});
