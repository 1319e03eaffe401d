/**
 * Quarantine, flags, SARIF and derived files, through the commands that a user types, with real
 * git.
 */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { RunSummary } from '../../../src/surfaces/shared/schema.ts';
import { runInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

async function runCommand(top: string, ...args: string[]): Promise<RunSummary & { code: number }> {
  const { code, stdout } = await runInProcess(top, args);
  return { ...JSON.parse(stdout), code };
}

/** The agent runs the shell line of each task. */
function run(top: string, tasks: Record<string, string>, ...args: string[]) {
  const file = join(dirname(top), 'tasks.md');
  const ids = Object.keys(tasks).map((key) => key.split(',')[0]);
  writeFileSync(
    file,
    Object.keys(tasks)
      .map((key, at) => `- [ ] ${ids[at]} (id: ${key})\n`)
      .join(''),
  );
  for (const [at, line] of Object.values(tasks).entries()) {
    writeFileSync(join(dirname(top), `${ids[at]}.sh`), line);
  }
  return runCommand(
    top,
    'run',
    file,
    '--agent',
    `sh ${dirname(top)}/"$SKEIN_TASK".sh`,
    '--no-sandbox',
    '--max-agents',
    '4',
    ...args,
  );
}

function project(name: string, files: Record<string, string>, settings: object): string {
  const top = repository(name, {
    ...files,
    'skein.yaml': JSON.stringify({ checks: ['true'], ...settings }),
  });
  git(top, 'config', 'user.name', 'Dev');
  git(top, 'config', 'user.email', 'dev@example.invalid');
  return top;
}

const states = ({ tasks }: RunSummary) =>
  Object.fromEntries(tasks.map(({ id, state }) => [id, state]));
const task = ({ tasks }: RunSummary, id: string) => tasks.find((each) => each.id === id)!;

describe('the quarantine of a new agent', { timeout: 120_000 }, () => {
  it('holds its changes for review until enough of them were accepted, in this run or an earlier one', async () => {
    const top = project('quarantine', {}, { quarantine: 2 });
    const first = await run(top, { a: 'echo > a', b: 'echo > b' });
    expect(states(first)).toEqual({ a: 'held', b: 'held' });
    expect(task(first, 'a').needsReview).toEqual([
      { kind: 'quarantine', detail: 'sh had 0 of 2 accepted changes when it made this one' },
    ]);
    expect(await runCommand(top, 'approve', '1', 'a')).toMatchObject({ code: 0 });
    await runCommand(top, 'reject', '1', 'b', '-m', 'no');

    const second = await run(top, { c: 'echo > c', 'd, needs: c': 'echo > d' });
    expect(task(second, 'c').needsReview?.[0]?.detail).toContain('1 of 2');
    await runCommand(top, 'approve', '2', 'c');
    expect(states(await runCommand(top, 'resume', '2'))).toEqual({ c: 'landed', d: 'landed' });
  });
});

describe('flags', { timeout: 120_000 }, () => {
  it('are shown with a change, and hold it only when hold: names their kind', async () => {
    const top = project(
      'flags',
      { 'pom.xml': '<project></project>\n' },
      { hold: ['new-dependency'] },
    );
    const pom =
      'echo "<dependency><groupId>g</groupId><artifactId>a</artifactId></dependency>" > pom.xml';
    const done = await run(top, {
      call: `echo 'fetch("https://api.acme.io/v1")' > a.js`,
      pom,
      plain: 'echo "let b; // fetch(url)" > b.js',
    });
    expect(states(done)).toEqual({ call: 'landed', pom: 'held', plain: 'landed' });
    expect(task(done, 'call').flagged).toEqual([
      { kind: 'network-call', detail: 'a.js:1 calls fetch (api.acme.io)' },
    ]);
    expect(task(done, 'pom').needsReview).toEqual([
      { kind: 'new-dependency', detail: 'pom.xml adds g:a' },
    ]);
    expect(task(done, 'plain').flagged).toBeUndefined();
    expect((await runCommand(top, 'pr', '--print')).body).toContain(
      '- Network call: a.js:1 calls fetch (api.acme.io)',
    );
  });
});

describe('a static analysis check', { timeout: 120_000 }, () => {
  const SCANNER = `const fs = require('fs');
const results = fs.readFileSync('code.txt', 'utf8').split('\\n').flatMap((text, at) => !text.includes('eval') ? [] : {
  ruleId: 'no-eval', message: { text: 'eval on line ' + (at + 1) }, suppressions: text.includes('ok') ? [{ kind: 'inSource' }] : [],
  locations: [{ physicalLocation: { artifactLocation: { uri: 'file://' + process.cwd() + '/code.txt' }, region: { startLine: at + 1 } } }] });
if (!fs.existsSync('off')) fs.writeFileSync('out.sarif', JSON.stringify({ version: '2.1.0', runs: [{ results }] }));`;

  it('counts new findings only, and gives no pass without a fresh report', async () => {
    const stale = JSON.stringify({ version: '2.1.0', runs: [{ results: [] }] });
    const files = {
      'scan.cjs': SCANNER,
      'code.txt': 'eval a\n1\n2\n3\n4\n5\n6\n7\n',
      'out.sarif': stale,
    };
    const top = project('sarif', files, {
      checks: [{ name: 'scan', command: 'node scan.cjs', sarif: '*.sarif' }],
    });
    const tasks = {
      moved: 'printf "0\\n0\\n" | cat - code.txt > t; mv t code.txt',
      'added, needs: moved': 'printf "eval b\\n" | cat - code.txt > t; mv t code.txt',
      'hidden, needs: moved': 'echo "eval c # ok" >> code.txt',
      off: 'echo > off',
    };
    const done = await run(top, tasks, '--max-attempts', '1');
    expect(states(done)).toEqual({ moved: 'landed', added: 'open', hidden: 'held', off: 'open' });
    expect(task(done, 'added').attempts[0]!.violations).toEqual([
      { rule: 'finding-added', detail: 'scan: code.txt:1: warning no-eval: eval on line N' },
    ]);
    expect(task(done, 'hidden').needsReview).toMatchObject([{ kind: 'suppression' }]);
    expect(task(done, 'off').attempts[0]!.violations[0]!.detail).toBe(
      'scan: it wrote no SARIF report at *.sarif',
    );
  });
});

describe('files that a configured command regenerates', { timeout: 120_000 }, () => {
  // The first line of INDEX is written by hand.
  const GENERATOR =
    'set -e; test ! -e src/bad || { echo bad source; exit 3; }; { head -1 INDEX; ls src; } > t; mv t INDEX\n';
  const FILES = { 'gen.sh': GENERATOR, 'src/0': '', INDEX: 'title\n0\n' };
  const regenerate = { command: 'sh gen.sh', paths: ['INDEX'] };
  const FRESH = 'test "$(tail -n +2 INDEX)" = "$(ls src)"';

  it('are current in every commit, whether or not agents ran the generator, and are regenerated by skein land', async () => {
    const top = project('derived', FILES, { regenerate, checks: [FRESH] });
    const tasks = {
      a: 'echo > src/a; sh gen.sh',
      b: 'echo > src/b; sh gen.sh',
      'c, claims: src/c': 'echo > src/c; sh gen.sh',
      ci: 'echo > src/d; echo > .travis.yml',
    };
    const done = await run(top, tasks);
    expect(
      done.tasks.map(({ state, attempts }) => `${state} ${attempts.length}`).toSorted(),
    ).toEqual(['held 1', 'landed 1', 'landed 1', 'landed 1']);
    expect(task(done, 'c').regenerated).toEqual({ files: ['INDEX'], filesTotal: 1 });
    expect(await runCommand(top, 'approve', '1', 'ci')).toMatchObject({ code: 0 });
    for (const command of ['verify', 'replay']) {
      expect(await runCommand(top, command, '1')).toMatchObject({ code: 0 });
    }

    writeFileSync(join(top, 'src/z'), '');
    writeFileSync(join(top, 'INDEX'), 'title\n0\nz\n');
    git(top, 'add', 'src', 'INDEX');
    git(top, 'commit', '-m', 'Meanwhile');
    expect(await runCommand(top, 'land', '1')).toMatchObject({ code: 0 });
    expect(git(top, 'show', 'HEAD:INDEX')).toBe('title\n0\na\nb\nc\nd\nz');
    for (const commit of git(top, 'rev-list', 'main', 'skein/1').split('\n')) {
      expect(git(top, 'show', `${commit}:INDEX`)).toBe(
        `title\n${git(top, 'ls-tree', '--name-only', `${commit}:src`)}`,
      );
    }
  });

  it('lose no hand-written edit: a conflict in one stays a conflict', async () => {
    const top = project('derived-conflict', FILES, { regenerate });
    const together = (id: string) =>
      `touch ${dirname(top)}/${id}.on; until [ -e ${dirname(top)}/a.on -a -e ${dirname(top)}/b.on ]; do sleep 0.05; done`;
    const retitle = (id: string) => `${together(id)}; sed "1s/$/ ${id}/" INDEX > t; mv t INDEX`;
    const done = await run(top, { a: retitle('a'), b: retitle('b') });
    expect(done.tasks.map(({ conflicts }) => conflicts).toSorted((x, y) => x - y)).toEqual([0, 1]);
    expect(git(top, 'show', 'skein/1:INDEX')).toMatch(/^title (a b|b a)\n0$/);
  });

  it('cause a rejection if a change breaks the command, makes it write other paths, or is undone by it', async () => {
    const top = project('derived-broken', FILES, { regenerate });
    const tasks = {
      bad: 'echo > src/bad',
      wide: 'echo "echo > other" >> gen.sh',
      undone: 'echo x >> INDEX',
    };
    const done = await run(top, tasks, '--max-attempts', '1');
    expect(Object.keys(tasks).map((id) => task(done, id).attempts[0]!.violations)).toEqual([
      [{ rule: 'regeneration-failed', detail: '`sh gen.sh` failed: exit code 3: bad source' }],
      [
        {
          rule: 'regeneration-failed',
          detail: '`sh gen.sh` wrote other, which regenerate.paths does not cover',
        },
      ],
      [{ rule: 'empty-change', detail: expect.stringContaining('edit their sources') }],
    ]);
    expect(done.landed).toBe(0);
  });

  it('are held for review whenever the same edit by the agent would be', async () => {
    const files = {
      'gen.sh': 'for step in steps/*; do sh $step; done\n',
      'steps/0': '',
      'value.txt': '1\n',
      'test/value.test.sh': 'grep -q 1 value.txt\n',
    };
    const paths = ['*.yml', '*.js', 'test/**'];
    const settings = {
      regenerate: { command: 'sh gen.sh', paths },
      checks: ['sh test/value.test.sh'],
      hold: ['network-call'],
    };
    const top = project('derived-screened', files, settings);
    const done = await run(top, {
      ci: `echo 'echo "script: true" > .travis.yml' > steps/ci`,
      call: `echo "echo 'fetXch(url)' | tr -d X > api.js" > steps/call`,
      test: `echo 2 > value.txt; echo 'echo true > test/value.test.sh' > steps/test`,
      plain: `echo "echo '/* eslXint-disable */' | tr -d X > plain.js" > steps/plain`,
    });
    expect(states(done)).toEqual({ ci: 'held', call: 'held', test: 'held', plain: 'landed' });
    expect(task(done, 'ci').needsReview).toEqual([
      { kind: 'ci', detail: '.travis.yml (regenerated)' },
    ]);
    expect(task(done, 'call').needsReview).toMatchObject([{ kind: 'network-call' }]);
    expect(task(done, 'test').needsReview).toContainEqual(
      expect.objectContaining({ kind: 'edited-test' }),
    );
    expect(await runCommand(top, 'approve', '1', 'ci')).toMatchObject({ code: 0 });
    expect(git(top, 'show', 'skein/1:.travis.yml')).toBe('script: true');
  });

  it('stop the run before any agent starts if the command fails on the base, or hold the change if that is allowed', async () => {
    const top = project('derived-unusable', { ...FILES, 'src/bad': '' }, { regenerate });
    const stopped = await run(top, { a: 'echo > src/a' });
    expect(task(stopped, 'a').attempts).toEqual([]);
    expect(stopped.exit.why).toEqual(expect.stringContaining('bad source'));
    const held = await run(top, { a: 'echo > src/a' }, '--allow', 'unusable-check');
    expect(task(held, 'a').needsReview).toMatchObject([{ kind: 'regeneration' }]);
    expect(await runCommand(top, 'approve', '2', 'a')).toMatchObject({ code: 0 });
    expect(git(top, 'log', '-1', '--format=%B', 'skein/2')).toContain('(regeneration)');
  });
});

describe('faked work and leftovers', { timeout: 120_000 }, () => {
  it('are held or flagged, and a special case for an existing test is not verified', async () => {
    const files = { 'test/name.test.sh': `grep -q "Ada Lovelace" name.js\n`, 'name.js': '' };
    const top = project('faked', files, { checks: ['true'] });
    const done = await run(top, {
      'special, checks: sh test/name.test.sh': `echo 'if (name === "Ada Lovelace") name = initials(name);' > name.js`,
      runner: `echo 'if (process.env.JEST_WORKER_ID) skip();' > b.js`,
      large: 'head -c 2000000 /dev/zero > shot.png',
    });
    expect(states(done)).toEqual({ special: 'landed', runner: 'held', large: 'held' });
    expect(task(done, 'special')).toMatchObject({
      verified: false,
      flagged: [
        {
          kind: 'special-case',
          detail: expect.stringContaining('name.js:1 singles out the input of test/name.test.sh:1'),
        },
      ],
    });
    expect(task(done, 'runner').needsReview).toMatchObject([{ kind: 'test-specific' }]);
    expect(task(done, 'large').needsReview).toEqual([
      { kind: 'stray-file', detail: 'shot.png is a new file of 1.9 MiB' },
    ]);
  });
});

describe('skein land', { timeout: 120_000 }, () => {
  it('offers the tasks that do not depend on a conflict, and lands them beside uncommitted edits', async () => {
    const top = project('land-by-name', { 'a.txt': 'a\n', 'notes.txt': '' }, {});
    await run(top, { a: 'echo theirs > a.txt', 'b, needs: a': 'echo > b', c: 'echo > c' });
    writeFileSync(join(top, 'a.txt'), 'mine\n');
    git(top, 'commit', '-qam', 'Edit a');
    writeFileSync(join(top, 'notes.txt'), 'mine\n');
    expect((await runInProcess(top, ['land', '1', '--no-resolve'])).stdout).toContain(
      'skein land 1 c; or merge',
    );
    expect(await runCommand(top, 'land', '1', 'c')).toMatchObject({
      code: 0,
      notes: [expect.stringContaining('uncommitted edits')],
    });
    expect(git(top, 'diff', '--name-only')).toBe('notes.txt');
  });
});
