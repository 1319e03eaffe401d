import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { BIN } from '../../support/cli.ts';

const call = (args: string[]): { status: number | null; stdout: string; stderr: string } =>
  spawnSync(process.execPath, [BIN, ...args], { encoding: 'utf8', timeout: 20_000 });

/** A Node older than 22.18, where the machine has one besides the one that runs the tests. */
const OLD = ['/usr/bin/node', '/usr/local/bin/node'].find((path) => {
  if (!existsSync(path)) return false;
  const [major = 0, minor = 0] = execFileSync(path, ['-p', 'process.versions.node'], {
    encoding: 'utf8',
  })
    .split('.')
    .map(Number);
  return major < 22 || (major === 22 && minor < 18);
});

describe('the skein executable', () => {
  test('--version is the version of the package, on its own line', () => {
    const { version } = JSON.parse(
      readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'),
    ) as {
      version: string;
    };
    expect(call(['--version'])).toMatchObject({ status: 0, stdout: `${version}\n`, stderr: '' });
  });

  test("help lists every command, and a command's help lists every flag", () => {
    const { stdout, status } = call(['help', '--all']);
    expect(status).toBe(0);
    for (const verb of ['run', 'plan', 'status', 'resume', 'runs', 'land', 'pr']) {
      expect(stdout).toMatch(new RegExp(`^  ${verb} `, 'm'));
    }
    expect(call(['run', '--help']).stdout).toMatch(/^ {2}-a, --agent SPEC/m);
  });

  test('a usage error exits with 2 and prints one JSON document when piped', () => {
    const { status, stdout, stderr } = call(['rnu']);
    expect(status).toBe(2);
    expect(stderr).toBe('');
    expect(JSON.parse(stdout)).toMatchObject({
      schema: 'skein.problem.v1',
      exit: 2,
      what: 'unknown command "rnu"; did you mean run?',
    });
  });

  test('skein contracts check reports a breaking change when run in a fresh process', () => {
    const { status, stdout, stderr } = call([
      'contracts',
      'check',
      'flow.intent.take.v1',
      'flow.intent.take.v2',
    ]);
    expect(status).toBe(1);
    expect(stderr).toBe('');
    expect(JSON.parse(stdout)).toMatchObject({ schema: 'skein.evolution.v1', bump: 'major' });
  });

  test('the entry file imports nothing before it has checked the Node version', () => {
    const source = readFileSync(BIN, 'utf8');
    expect(source).not.toMatch(/^import |\?\.|\?\?|\bawait\b/m);
  });

  test.skipIf(OLD === undefined)(
    'an old Node (tool: a Node before 22.18) is told which one is needed, with exit 4 and no stack trace',
    () => {
      const program = readFileSync(BIN, 'utf8').replace(/^#!.*/, '');
      const { status, stderr } = spawnSync(OLD!, ['--input-type=module', '-e', program], {
        encoding: 'utf8',
      });
      expect(status).toBe(4);
      expect(stderr).toMatch(
        /^skein needs Node 22\.18 or newer and found [\d.]+\. Install it from https:\/\/nodejs\.org\n$/,
      );
    },
  );
});
