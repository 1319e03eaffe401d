/**
 * What people get wrong, and what the machine gets wrong for them: an exit code, one document, and
 * words that say what to do.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Check } from 'typebox/value';
import { afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { agent as defineAgent, defineContract, fleet, Type } from '../../../src/entry/index.ts';
import { meshStatusDocument } from '../../../src/surfaces/mcp/mesh-status.ts';
import { ProblemDocument, RunSummary } from '../../../src/surfaces/shared/index.ts';
import { opened } from '../../features/fleet/running-fleets.ts';
import { CALCULATOR as TESTED, git, repository } from '../../features/runs/repositories.ts';
import { runInProcess } from '../../features/runs/process.ts';
import {
  snapshotUserFiles,
  call,
  environment,
  type CommandResult,
  tool,
  write,
} from '../../packed/skein.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { fleetOf, skein as inTerminal, spec, task, view } from './fake.ts';
import { BIN } from '../../support/cli.ts';

/** Its test takes milliseconds. */
const CALCULATOR: Readonly<Record<string, string>> = {
  ...TESTED,
  'package.json': JSON.stringify({
    name: 'calculator',
    type: 'module',
    scripts: { test: 'sh test.sh' },
  }),
  'test.sh': "grep 'a + b' sum.js && grep 'a \\* b' product.js\n",
};

interface Answer {
  readonly code: number | null;
  readonly document: Readonly<Record<string, unknown>>;
  readonly stderr: string;
}

/** Nobody watches: stdout is one JSON document, whatever happens. */
async function skein(cwd: string, args: readonly string[]): Promise<Answer> {
  return answerOf(await call(BIN, args, { cwd }));
}

function answerOf({
  code,
  stdout,
  stderr,
}: Pick<CommandResult, 'code' | 'stdout' | 'stderr'>): Answer {
  const document = JSON.parse(stdout) as Answer['document'];
  if (document.schema === 'skein.problem.v1') expect(Check(ProblemDocument, document)).toBe(true);
  if (document.schema === 'skein.run-summary.v1') expect(Check(RunSummary, document)).toBe(true);
  for (const line of stderr.split('\n').filter((text) => text !== '')) {
    expect(line, 'stderr is events').toMatch(/^\{"schema":"skein\.run-event\.v1"/);
  }
  return { code, document, stderr };
}

/** The same in this process: it has loaded everything. */
const runCommand = async (cwd: string, args: readonly string[]): Promise<Answer> =>
  answerOf(await runInProcess(cwd, args));

const outputText = (answer: Answer): string =>
  [answer.document.what, ...(answer.document.details as string[]), answer.document.next].join('\n');
const notes = (answer: Answer): string => {
  const summary = answer.document as unknown as RunSummary;
  return [...summary.notes, ...(summary.baseline?.notes ?? [])].join('\n');
};

describe.concurrent('without a usable project', () => {
  it('outside a repository, suggests git init and writes nothing', async () => {
    const empty = temporaryDirectory('nothing');
    const answer = await runCommand(empty, ['run']);
    expect(answer.code).toBe(4);
    expect(answer.document.next).toEqual(expect.stringContaining('git init'));
    expect(readdirSync(empty)).toEqual([]);
  });

  it('without commits, explains how to make the first', async () => {
    const top = join(temporaryDirectory('no-commits'), 'repo');
    mkdirSync(top);
    git(top, 'init', '-q', '-b', 'main');
    const answer = await runCommand(top, ['run']);
    expect(answer.code).toBe(4);
    expect(answer.document.what).toEqual(expect.stringContaining('no commit'));
    expect(answer.document.next).toEqual(expect.stringContaining('git commit'));
    expect(readdirSync(top)).toEqual(['.git']);
  });
});

it.each([
  ...[
    'mesh',
    'status mesh',
    'top',
    'broadcast hi',
    'ask why',
    'delegate it',
    'heal',
    'mesh freeze',
    'mesh ok',
  ].map((line) => [line, 'skein up']),
  ['mesh kpis', 'skein up'],
  ['mesh incidents', 'skein up'],
])('without a mesh, skein %s starts nothing and suggests %s', async (line, next) => {
  const answer = await runCommand(temporaryDirectory('no-mesh'), line.split(' '));
  expect(answer.code).toBe(4);
  expect(answer.document.what).toMatch(/^no fleet is running/);
  expect(answer.document.next).toEqual(next);
});

it('without a mesh or shards, the hints of skein shards and of the MCP status lead to a fleet', async () => {
  const cwd = repository('no-shards', { a: '' });
  expect((await inTerminal(['shards'], { cwd }).done).out).toContain(
    'add a shard() to your fleet, and start it with skein up',
  );
  expect((await runCommand(cwd, ['shards', 'spawn', 'expert'])).document.next).toBe(
    'skein shards status',
  );
  await expect(meshStatusDocument({ cwd, env: {}, home: null }, 'mesh')).rejects.toMatchObject({
    problem: { next: 'skein up' },
  });
  const home = join(cwd, '.skein');
  const idle = defineAgent('idle', { inputs: [defineContract('job', Type.Object({}))] }, () => {});
  await opened(fleet({ name: 'app', agents: [idle] }), { home });
  await expect(meshStatusDocument({ cwd, env: {}, home }, 'sector/3')).rejects.toMatchObject({
    problem: { next: 'skein mesh members' },
  });
});

it('skein cancel does not choose among live runs that have the same task', async () => {
  const world = fleetOf({
    rows: [
      { run: '3', phase: 'working' },
      { run: '2', phase: 'finished' },
      { run: '1', phase: 'working' },
    ],
    read: async (run) => ({
      ok: true,
      value: { view: view([task('parser', '')], { spec: spec({ run }) }) },
    }),
  });
  expect(
    await inTerminal(['cancel', 'parser'], { world, env: { NO_COLOR: '1' } }).done,
  ).toMatchObject({
    code: 2,
    err: 'skein: the runs 3, 1 each have a task parser\nnext:  skein cancel parser --run N\n',
  });
});

it('a .skein that is not a directory is reported by path, without a stack trace', async () => {
  const top = repository('in-the-way', { '.skein': 'notes of mine\n' });
  const answer = await runCommand(top, ['run', '-m', 'a', '--agent', 'sh:true']);
  expect(answer.code).toBe(4);
  expect(answer.document.what).toBe(`${top}/.skein cannot be used: file already exists`);
  expect(answer.document.next).toBe('move or remove the file that is in the way');
});

describe('recoverable problems', () => {
  let top: string;
  let before: Record<string, string>;
  let answer: Answer;
  const verdictOf = (directory: string): unknown =>
    (answer.document as unknown as RunSummary).baseline!.verdicts.find(({ check }) =>
      check.includes(directory),
    );

  beforeAll(async () => {
    const script = (test: string): string => JSON.stringify({ scripts: { test } });
    top = repository('dirty', {
      ...CALCULATOR,
      'package.json': JSON.stringify({
        workspaces: ['watching', 'absent'],
        scripts: { test: 'sh test.sh' },
      }),
      '.gitignore': 'node_modules\n',
      'watching/package.json': script('vitest'),
      'absent/package.json': script('surely-not-a-program'),
    });
    const vitest =
      '#!/bin/sh\nif [ "$1" = run ]; then echo "Tests  1 passed (1)"; exit 0; fi\necho "press h to show help, watching for file changes"; exec sleep 1000\n';
    write(top, { 'watching/node_modules/.bin/vitest': vitest });
    chmodSync(join(top, 'watching/node_modules/.bin/vitest'), 0o755);
    writeFileSync(join(top, 'sum.js'), 'export const sum = broken');
    writeFileSync(join(top, 'new.txt'), 'mine');
    before = snapshotUserFiles(top);
    answer = await runCommand(top, ['run']);
  }, 60_000);

  it('with uncommitted changes, a run starts from HEAD with a note and leaves them alone', () => {
    expect(answer.code).toBe(0);
    expect((answer.document as unknown as RunSummary).baseline!.verdicts[0]!.status).toBe('green');
    expect(notes(answer)).toMatch(
      /the run starts from HEAD: 2 uncommitted paths \(sum\.js, new\.txt\) are not visible to agents/,
    );
    expect(snapshotUserFiles(top)).toEqual(before);
  });

  it('a vitest script that would enter watch mode runs once', () => {
    expect(verdictOf('watching')).toMatchObject({ status: 'green' });
  });

  it('a check whose tool is missing is reported as unavailable', () => {
    const cause = expect.stringContaining('surely-not-a-program: not found') as unknown;
    expect(verdictOf('absent')).toMatchObject({ status: 'unavailable', cause });
  });
});

describe('missing tools and resources', () => {
  afterEach(() => vi.unstubAllEnvs());

  it('a missing package manager is reported with its install command', async () => {
    const top = repository('pnpm', {
      'package.json': JSON.stringify({
        packageManager: 'pnpm@10.2.0',
        scripts: { test: 'node --test' },
      }),
    });
    const bin = temporaryDirectory('bin');
    const programs = { git: tool('git')!, sh: '/bin/sh', node: process.execPath };
    for (const [name, path] of Object.entries(programs)) symlinkSync(path, join(bin, name));
    vi.stubEnv('PATH', bin);
    expect((await runCommand(top, ['run'])).code).toBe(0); // the script does not need it
    const answer = await runCommand(top, ['run', '--check', 'pnpm test']);
    expect(answer.code).toBe(4);
    expect(answer.document.next).toBe('npm install --global pnpm@10.2.0');
  });

  const mount = process.getuid?.() === 0 && process.platform === 'linux' && tool('mount') !== null;
  it.skipIf(!mount).each(['the cache', 'the repository'])(
    'a full disk is reported for %s (needs root to mount a small one)',
    async (where) => {
      const disk = temporaryDirectory('disk');
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=8m', 'tmpfs', disk]);
      try {
        let top = repository('full', CALCULATOR);
        if (where === 'the repository') {
          execFileSync('cp', ['-R', top, disk]);
          top = join(disk, 'repo');
        }
        vi.stubEnv(
          'SKEIN_CACHE',
          where === 'the cache' ? disk : join(temporaryDirectory('room'), 'cache'),
        );
        const answer = await runCommand(top, ['run']);
        expect(answer.code).toBe(4);
        expect(outputText(answer)).toMatch(
          /only 0\.0 GB are free at .*a run needs 2 GB[\s\S]*SKEIN_CACHE.*skein runs prune/,
        );
        expect(git(top, 'branch', '--list', 'skein/*')).toBe('');
      } finally {
        execFileSync('umount', ['-l', disk]);
      }
    },
  );
});

interface Typed {
  readonly args: string[];
  readonly code: number;
  readonly words: RegExp;
  readonly line: string;
}

describe('invalid command lines', () => {
  let top: string;
  let before: Record<string, string>;
  beforeAll(() => {
    top = repository('typed', CALCULATOR);
    write(top, {
      '.git/info/exclude': '*.md\n*.yaml\n',
      'empty.md': '',
      'words.md': 'Please fix everything.\n',
      'key.md': '- [ ] Fix it (id: fix, colour: red)\n',
      'cycle.md': '- [ ] A (id: a, needs: b)\n- [ ] B (id: b, needs: a)\n',
      'twice.md': '- [ ] A (id: a)\n- [ ] B (id: a)\n',
      'unknown-need.md': '- [ ] A (id: a, needs: z)\n',
      'many.md': Array.from({ length: 10_001 }, (_, i) => `- [ ] task ${i}\n`).join(''),
      'bomb.yaml': `a: &a [${'x,'.repeat(9)}x]\n${['b', 'c', 'd', 'e', 'f'].map((name, i) => `${name}: &${name} [${`*${'abcde'[i]},`.repeat(9)}*${'abcde'[i]}]\n`).join('')}tasks: *f\n`,
      'huge.yaml': `- id: a\n  title: x\n  text: ${'word '.repeat(200_000)}\n`,
      'code.yaml': '- id: a\n  title: !!js/function "function () { process.exit(7) }"\n',
      'proto.yaml': '- id: a\n  title: x\n  __proto__: { polluted: true }\n',
      'broken.yaml': '- id: a\n  title: [unclosed\n',
    });
    before = snapshotUserFiles(top);
  });

  it.each(
    [
      [['run', 'missing.md'], 4, /there is no task file .*missing\.md/],
      [
        ['run', 'empty.md'],
        4,
        /empty\.md:1: the file is empty; write lines such as `- \[ \] fix the parser/,
      ],
      [
        ['run', 'words.md'],
        4,
        /words\.md:1: the file has paragraphs and no list[\s\S]*skein plan --from words\.md/,
      ],
      [['run', 'key.md'], 4, /key\.md:1: unknown key `colour`; known keys: id, needs/],
      [['run', 'cycle.md', '-a', 'sh:true'], 4, /a.*b|b.*a[\s\S]*cycle/],
      [['run', 'twice.md'], 4, /twice\.md:2: the id `a` is used twice, first on line 1/],
      [['run', 'unknown-need.md', '-a', 'sh:true'], 4, /unknown-need\.md[\s\S]*`?z`?/],
      [['run', 'many.md'], 4, /more than 10000 tasks; split the file/],
      [['run', 'bomb.yaml'], 4, /bomb\.yaml:1: unknown key `a`/],
      [
        ['run', 'huge.yaml'],
        4,
        /huge\.yaml:1: task `a` has \d+ characters of text; keep it below 32768, or point to a file/,
      ],
      [['run', '-m', 'x'.repeat(100_000)], 2, /has \d+ characters of text/],
      [['run', 'code.yaml'], 4, /code\.yaml/],
      [['run', 'proto.yaml'], 4, /proto\.yaml:1: unknown key `__proto__`/],
      [['run', 'broken.yaml'], 4, /broken\.yaml:\d+: not valid YAML/],
      [
        ['run', '-m', 'x', '-a', 'clod'],
        2,
        /agent "clod" is not known.*\(claude, [\s\S]*--agent 'sh:clod'/,
      ],
      [['run', '-m', 'x', '-a', 'aider'], 4, /aider is not on PATH[\s\S]*install it/],
      [
        ['run', '-m', 'x', '-a', 'surely-not-a-program {task}'],
        4,
        /surely-not-a-program is not on PATH/,
      ],
      [
        ['run', '-m', 'x', '-a', './fix.sh {task}'],
        4,
        /\.\/fix\.sh is not committed[\s\S]*git add \.\/fix\.sh/,
      ],
      [
        ['run', '-m', 'x', '-a', 'sh:true', '--max-cost', '5'],
        2,
        /true does not report its cost[\s\S]*price: 0/,
      ],
      [
        ['run', '-m', 'x', '-a', 'sh:true', '--limit', 'each.cost=1'],
        2,
        /a cost limit of 1 USD cannot be enforced/,
      ],
      [
        ['run', '-m', 'x', '-a', 'sh:true', '--limit', 'ture.tokens=5'],
        2,
        /no agent named ture; did you mean true\?/,
      ],
      [['run', '-m', 'x', '-a', '/nowhere/fix.sh'], 4, /\/nowhere\/fix\.sh does not exist/],
      [['run', '-m', 'x'], 4, /starts an agent only if you name it/],
      [['run', '-m', ' '], 2, /describe the task|needs a value|says nothing/],
      [['run', '--max-minutes', '0'], 2, /--max-minutes is "0".*for example --max-minutes 10/s],
      [['run', '--max-minuets', '3'], 2, /no flag --max-minuets; did you mean --max-minutes\?/],
      [['rnu'], 2, /unknown command "rnu"; did you mean run\?/],
      [['status', '99'], 2, /there is no run 99 in this repository[\s\S]*skein runs/],
      [['resume', '99'], 2, /there is no run 99 in this repository/],
      [['land', '99'], 2, /there is no run 99 in this repository/],
      [['pr', '99'], 2, /there is no run 99 in this repository/],
      [['runs', 'show', '99'], 2, /there is no run 99 in this repository/],
      [['runs', 'drop', '99'], 2, /there is no run 99 in this repository/],
      [['land'], 4, /no run yet/],
    ].map(([args, code, words]) => ({
      args,
      code,
      words,
      line: (args as string[]).join(' ').slice(0, 60),
    })) as Typed[],
  )('skein $line: exit $code', async ({ args, code, words }) => {
    const answer = await runCommand(top, args);
    expect(Check(ProblemDocument, answer.document)).toBe(true);
    expect(answer.code).toEqual(code);
    expect(answer.document.schema).toBe('skein.problem.v1');
    expect(answer.stderr).toBe('');
    expect(outputText(answer)).toMatch(words);
    expect(outputText(answer)).not.toMatch(/\bat .*\.ts:|ENOENT|undefined|\[object/);
    expect(answer.document.next).not.toBe('');
  });

  it('have no side effects', () => {
    expect(snapshotUserFiles(top)).toEqual(before);
    expect(git(top, 'for-each-ref', 'refs/heads/skein', 'refs/skein')).toBe('');
  });
});

describe.concurrent('terminal output', () => {
  const stripped = (text: string): string =>
    text.replaceAll(new RegExp(`${String.fromCodePoint(27)}\\[[\\d;]*m`, 'g'), '');
  /** Everything that a terminal could be made to do with a title. */
  const HOSTILE = '\u001b[2J\u001b]0;owned\u0007\u009b31m\rpassed \u202Eevil\u0000';

  it.skipIf(process.platform !== 'linux' || tool('script') === null)(
    'no control character of a task reaches the terminal, and with NO_COLOR none at all (tool: script)',
    async () => {
      const top = repository('hostile', CALCULATOR);
      writeFileSync(
        join(top, 'tasks.yaml'),
        `- id: a\n  title: ${JSON.stringify(`title ${HOSTILE}`)}\n  text: ${JSON.stringify(HOSTILE)}\n`,
      );
      const shown = (env: Readonly<Record<string, string>>): string => {
        const line = `'${process.execPath}' '${BIN}' plan tasks.yaml -a 'sh:true'`;
        return execFileSync('script', ['-qec', line, '/dev/null'], {
          cwd: top,
          encoding: 'utf8',
          env: environment(top, { TERM: 'xterm-256color', ...env }),
        }).replaceAll('\r\n', '\n');
      };
      const colours = shown({});
      expect(colours).toContain('title');
      // Colours are ours; nothing else that moves, clears, names or reverses.
      expect(stripped(colours)).not.toMatch(/[^\P{C}\n]/u);
      expect(shown({ NO_COLOR: '1' })).not.toMatch(/[^\P{C}\n]/u);
    },
  );
});

describe.concurrent('landing', () => {
  it('requires a branch and a clean tree, happens once, and prints the pull request if there is no remote', async ({
    annotate,
  }) => {
    await annotate('a real run, in a path with spaces and letters of other scripts');
    const top = join(temporaryDirectory('paths'), "a dir's ünïcode 目录");
    mkdirSync(top);
    write(top, { ...CALCULATOR, 'ä b/ß.txt': 'x\n' });
    git(top, 'init', '-q', '-b', 'main');
    git(top, 'add', '-A');
    git(top, 'commit', '-q', '-m', 'first');
    git(top, 'checkout', '-q', '--detach');
    // As long as a task may be, and all of it reaches the agent.
    const tasks = join(dirname(top), 'tasks.yaml');
    writeFileSync(
      tasks,
      `- id: fix-the-typo\n  title: ändere 目录\n  text: Fix the typo. ${'word '.repeat(6_000)}\n`,
    );
    const agent = `sh:test \${#SKEIN_TASK} -gt 29999 && sed s/teh/the/ sum.js > x && mv x sum.js && echo y >> 'ä b/ß.txt'`;
    const run = await skein(top, ['run', tasks, '-a', agent]);
    expect(run.code).toBe(0);
    expect(run.document.landed).toBe(1);
    expect(git(top, '-c', 'core.quotePath=false', 'diff', '--name-only', 'HEAD...skein/1')).toBe(
      'sum.js\nä b/ß.txt',
    );
    const detached = await runCommand(top, ['land']);
    expect(detached.code).toBe(1);
    expect(outputText(detached)).toMatch(/HEAD is detached[\s\S]*git switch/);
    git(top, 'switch', '-q', 'main');
    writeFileSync(join(top, 'sum.js'), 'mine\n');
    const dirty = await runCommand(top, ['land', '1']);
    expect(dirty.code).toBe(1);
    expect(outputText(dirty)).toMatch(/uncommitted changes in .*: sum\.js[\s\S]*commit or stash/);
    git(top, 'checkout', '-q', 'sum.js');
    expect(await runCommand(top, ['land', '1', 'fix-the-tyop'])).toMatchObject({
      code: 1,
      document: { what: expect.stringContaining('fix-the-tyop') },
    });
    expect(await skein(top, ['land', '1'])).toMatchObject({
      code: 0,
      document: { how: 'fast-forward' },
    });
    const head = git(top, 'rev-parse', 'HEAD');
    expect(await runCommand(top, ['land', '1'])).toMatchObject({
      code: 0,
      document: { how: 'already there' },
    });
    expect(git(top, 'rev-parse', 'HEAD')).toBe(head);
    const request = await runCommand(top, ['pr', '1']);
    expect(request).toMatchObject({
      code: 0,
      document: { published: false, why: 'this repository has no remote', title: 'ändere 目录' },
    });
    rmSync(join(top, '.skein'), { recursive: true });
    expect(git(top, 'status', '--porcelain')).toBe('');
  });

  it("reports a run without changes, and treats npm's placeholder test script as no tests", async ({
    annotate,
  }) => {
    await annotate('a real run');
    const placeholder = { scripts: { test: 'echo "Error: no test specified" && exit 1' } };
    const top = repository('nothing-landed', { 'package.json': JSON.stringify(placeholder) });
    // A program of theirs that lies outside the repository, as one tries things out.
    const program = join(dirname(top), 'give-up.sh');
    writeFileSync(program, '#!/bin/sh\necho I cannot >&2\nexit 3\n', { mode: 0o755 });
    const run = await runCommand(top, [
      'run',
      '-m',
      'give up',
      '-a',
      `${program} {task}`,
      '--max-attempts',
      '1',
    ]);
    expect(run.document.checks).toEqual([]);
    expect(notes(run)).toMatch(
      /npm test is the placeholder .* counts as no tests[\s\S]*no checks found, .*under checks: in skein\.yaml/,
    );
    const [attempt] = (run.document as unknown as RunSummary).tasks[0]!.attempts;
    expect(run.code).toBe(1);
    expect(attempt!.outcome).toBe('agent-failed');
    expect(attempt!.failure).toMatch(/exited with 3: I cannot/);
    for (const verb of ['land', 'pr']) {
      const answer = await runCommand(top, [verb]);
      expect(answer.code).toBe(1);
      expect(outputText(answer)).toMatch(/run 1 has no ready changes[\s\S]*skein runs open 1/);
    }
  });
});
