/**
 * The fix and its reproduction both create the obvious test file, with the same names in it. The
 * real runner must find both.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { manifest, scripted, write } from '../features/runs/evidence/project.ts';
import { skein } from '../features/runs/process.ts';
import { repository } from '../features/runs/repositories.ts';

const ENV = { RUSTUP_HOME: process.env.RUSTUP_HOME ?? join(homedir(), '.rustup') };
const plugin = (name, version) =>
  `<plugin><artifactId>maven-${name}-plugin</artifactId><version>${version}</version></plugin>`;
const POM = `<project><modelVersion>4.0.0</modelVersion><groupId>t</groupId><artifactId>t</artifactId><version>1</version>
<properties><maven.compiler.release>11</maven.compiler.release></properties>
<dependencies><dependency><groupId>junit</groupId><artifactId>junit</artifactId><version>4.13.2</version></dependency></dependencies>
<build><plugins>${plugin('resources', '3.3.1')}${plugin('compiler', '3.11.0')}${plugin('surefire', '3.2.5')}</plugins></build></project>`;

const PROJECTS = [
  {
    tool: 'pytest',
    files: { 'pytest.ini': '[pytest]\n' },
    source: ['cart.py', 'def twice(n):\n    return n * 3\n'],
    paths: ['test_base.py', 'test_cart.py', 'test_cart_2.py'],
    testFile: (name, n) =>
      `from cart import twice\n\ndef test_${name}():\n    assert twice(${n}) == ${2 * n}\n`,
    check: 'pytest',
    command: 'pytest test_cart.py',
  },
  {
    tool: 'go',
    files: { 'go.mod': 'module cart\n\ngo 1.20\n' },
    source: ['cart.go', 'package cart\n\nfunc twice(n int) int { return n * 3 }\n'],
    paths: ['base_test.go', 'cart_test.go', 'cart_2_test.go'],
    testFile: (name, n) =>
      `package cart\n\nimport "testing"\n\nfunc Test${name}(t *testing.T) { if twice(${n}) != ${2 * n} { t.Fail() } }\nvar only${n} int\n`,
    check: 'go test -v ./...',
    command: "go test -v -run 'TestCart$'",
  },
  {
    tool: 'cargo',
    files: { 'Cargo.toml': '[package]\nname = "cart"\nversion = "0.1.0"\nedition = "2021"\n' },
    source: ['src/lib.rs', 'pub fn twice(n: u8) -> u8 { n * 3 }\n'],
    paths: ['tests/base.rs', 'tests/cart.rs', 'tests/cart_2.rs'],
    testFile: (name, n) =>
      `#[test]\nfn ${name.toLowerCase()}() { assert_eq!(cart::twice(${n}), ${2 * n}); }\n`,
    check: 'cargo test --tests',
    command: 'cargo test --test cart',
  },
  {
    tool: 'mvn',
    files: { 'pom.xml': POM, '.mvn/jvm.config': '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC\n' },
    source: [
      'src/main/java/Cart.java',
      'class Cart { static int twice(int n) { return n * 3; } }\n',
    ],
    paths: ['Base', 'Cart', 'Cart2'].map((name) => `src/test/java/${name}Test.java`),
    testFile: (name, n) =>
      `public class ${name}Test { @org.junit.Test public void doubles() { org.junit.Assert.assertEquals(${2 * n}, Cart.twice(${n})); } }\n`,
    check: 'mvn -B -o test',
    command: 'mvn -B -o test -Dtest=CartTest',
  },
];

// Maven only in CI: its plugins come from the registry, and go to the user's local repository.
const has = (tool) =>
  (tool !== 'mvn' || process.env.CI !== undefined) &&
  spawnSync('sh', ['-c', `command -v ${tool}`]).status === 0;

describe('two new test files of one name', () => {
  for (const { tool, files, source, paths, testFile, check, command } of PROJECTS) {
    it.skipIf(!has(tool))(`both land and run with ${tool}`, { timeout: 600_000 }, async () => {
      const [sourcePath, code] = source;
      const [existing, path, renamed] = paths;
      const ignored = { '.gitignore': 'target\nCargo.lock\n' };
      const top = repository('same-file', {
        ...files,
        ...ignored,
        [sourcePath]: code,
        [existing]: testFile('Base', 0),
      });
      if (tool === 'mvn') execFileSync('mvn', ['-B', '-q', 'test'], { cwd: top });
      const reproduction = write(path, testFile('Cart', 4)) + manifest({ command });
      const fix = write(path, testFile('Cart', 5)) + write(sourcePath, code.replace('* 3', '* 2'));
      const agent = scripted(top, 'agent', reproduction, fix, 'echo Hi > README.md');
      const flags = [
        '--agent',
        agent.command,
        '--reproduce',
        '--check',
        check,
        '--no-sandbox',
        '--max-agents=1',
        '--evidence=off',
      ];
      const evidence = { label: 'confirmed', reproduction: { paths: [renamed], detail: '' } };

      const [task] = (await skein(top, ['run', '-m', 'Fix twice (id: twice)', ...flags], ENV).ended)
        .document.tasks;
      expect(task).toMatchObject({ state: 'landed', evidence, verdicts: [{ passed: 3 }] });
      expect(task.evidence.reproduction.notRunByChecks).toBeUndefined();

      // Go shares names across files, so a follow-up must not run the stored tests beside their
      // committed copy.
      if (tool !== 'go') return;
      const { tasks } = (await skein(top, ['reply', 'twice', '-m', 'Add a README']).ended).document;
      expect(tasks.at(-1)).toMatchObject({ id: 'twice.2', state: 'landed', evidence });
    });
  }
});
