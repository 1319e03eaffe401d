import { chmodSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { failureText } from '../../../../src/features/runs/verdict/core/failure-text.ts';
import { taskLeftOut } from '../../../../src/features/runs/verdict/core/task-content.ts';
import { workspaceActivity } from '../../../../src/features/runs/workspace/io/index.ts';
import { bench, commit, FILES, makeRepository, sh, unicodeDirectory, write } from './support.ts';

const paths = (taken) => taken.files.map((file) => file.path);

afterEach(() => vi.unstubAllEnvs());

function homeWith(files) {
  const home = unicodeDirectory();
  write(home, files);
  vi.stubEnv('HOME', home);
  vi.stubEnv('XDG_CONFIG_HOME', undefined);
  vi.stubEnv('GIT_CONFIG_GLOBAL', undefined);
  return home;
}

describe("the user's global ignore file", () => {
  const WORK = { '.notes/a.md': 'x', 'new.txt': 'x' };

  it.each([
    ['in the default place', { '.config/git/ignore': '\uFEFF.notes/\r\n' }],
    ['under XDG_CONFIG_HOME', { 'xdg/git/ignore': '.notes/' }],
    [
      'that core.excludesFile names',
      {
        '.gitconfig': '[core]\nexcludesFile = ~/rules',
        rules: '.notes/',
        '.config/git/ignore': '*',
      },
    ],
  ])("%s hides files from the agent's status and from the change", async (_, files) => {
    const home = homeWith(files);
    if ('xdg/git/ignore' in files) vi.stubEnv('XDG_CONFIG_HOME', join(home, 'xdg'));
    const b = await bench(makeRepository());
    const { path } = await b.workspace();
    write(path, WORK);
    expect(sh(path, 'status', '--porcelain')).toBe('?? new.txt');
    expect(paths(await b.take(path))).toEqual(['new.txt']);
  });

  it("yields to the repository's rules, to tracked files and to git add -f", async () => {
    homeWith({ '.config/git/ignore': '*.txt' });
    const b = await bench(makeRepository({ ...FILES, '.gitignore': '!kept.txt' }));
    const { path } = await b.workspace();
    write(path, { 'a.txt': 'x', 'kept.txt': 'x', 'forced.txt': 'x', 'lost.txt': 'x' });
    sh(path, 'add', '-f', 'forced.txt');
    const taken = await b.take(path);
    expect(paths(taken)).toEqual(['a.txt', 'forced.txt', 'kept.txt']);
    expect(taken.leftOut.ignored).toEqual(['lost.txt']);
  });

  it('is turned off by core.excludesFile in the repository', async () => {
    homeWith({ '.config/git/ignore': '.notes/' });
    const top = makeRepository();
    sh(top, 'config', 'core.excludesFile', '/dev/null');
    const b = await bench(top);
    const { path } = await b.workspace();
    write(path, WORK);
    expect(paths(await b.take(path))).toEqual(Object.keys(WORK));
  });

  it('applies as it was when the agent started', async () => {
    const home = homeWith({ '.config/git/ignore': '.notes/' });
    const b = await bench(makeRepository());
    const { path } = await b.workspace();
    write(path, WORK);
    write(home, { '.config/git/ignore': 'new.txt' });
    expect(paths(await b.take(path))).toEqual(['new.txt']);
  });
});

describe('a new ignored file', () => {
  const RULES = '.env*\ndist/\ntmp/*\n!tmp/.keep\n*.o\n*.log\n*.gen.js\n/app\n*.png\n';

  it.each([
    ['the rules of the base', {}],
    ['rules that the agent changed', { '.gitignore': `${RULES}other\n` }],
  ])(
    'is named under %s, unless it is build output or in an ignored directory',
    async (_, edits) => {
      const b = await bench(
        makeRepository({ ...FILES, '.gitignore': RULES, 'tmp/.keep': '', 'src/c.gen.ts': '' }),
      );
      const { path } = await b.workspace();
      const named = ['.env.example', 'mixed/logo.png', 'only/deep/.env.test', 'src/.env.ü'];
      const output = [
        'dist/a',
        'dist/x/.env',
        'tmp/b',
        'tmp/x/c',
        'a.o',
        'obj/b.o',
        'run.log',
        'src/c.gen.js',
      ];
      const tools = [
        'node_modules/m/.env',
        '.aider.chat.md',
        'src/.DS_Store',
        '.claude/settings.local.json',
      ];
      write(
        path,
        Object.fromEntries(
          [...named, ...output, ...tools, 'mixed/new.txt'].map((name) => [name, 'x']),
        ),
      );
      write(path, { app: Buffer.from('\u007FELF\0'), ...edits });
      chmodSync(join(path, 'app'), 0o755);
      expect((await b.take(path)).leftOut).toEqual({ ignored: named, ignoredTotal: 4, refs: [] });
    },
  );

  it('is not named if it was there before the agent started', async () => {
    const b = await bench(makeRepository({ '.gitignore': RULES }));
    const prepare = async (_, tree) => write(tree, { '.env': 'x', 'config/.env': 'x' });
    const payload = {
      run: b.run,
      repository: b.top,
      task: 't',
      fence: 1,
      base: b.base,
      from: null,
      setup: null,
    };
    const { path } = await workspaceActivity({ places: b.places, prepare })(payload, b.io);
    expect((await b.take(path)).leftOut).toBeUndefined();
  });

  it('is named to an agent that changed nothing else, and counted if there are many', async () => {
    const b = await bench(makeRepository({ '.gitignore': RULES }));
    const { path } = await b.workspace();
    write(
      path,
      Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`.env.${at + 10}`, 'x'])),
    );
    expect(failureText(await b.take(path))).toMatch(
      /without `git add -f`: \.env\.10, .*\.env\.19 and 2 more/,
    );
  });

  it('stays named after a retry, until the change has it', () => {
    const first = {
      outcome: 'refused',
      files: [],
      leftOut: { ignored: ['a', 'b'], ignoredTotal: 2, refs: ['refs/heads/x'] },
    };
    const rival = {
      outcome: 'outscored',
      isCandidate: true,
      files: [],
      leftOut: { ignored: ['c'], ignoredTotal: 1, refs: [] },
    };
    const attempts = [first, rival, { outcome: 'landed', files: [{ path: 'a' }] }];
    expect(taskLeftOut({ state: 'landed', attempts })).toEqual({
      ignored: ['b'],
      ignoredTotal: 1,
      refs: [],
    });
  });
});

describe('work on another branch', () => {
  async function afterSideBranch() {
    const b = await bench(makeRepository());
    const { path } = await b.workspace();
    sh(path, 'switch', '-qc', 'fix/it');
    commit(path, { 'a.txt': 'fixed\n' });
    sh(path, 'switch', '-q', '--detach', b.base);
    return { b, path };
  }

  it.each(['loose', 'packed'])('is named in the rejection, with %s refs', async (kind) => {
    const { b, path } = await afterSideBranch();
    if (kind === 'packed') sh(path, 'pack-refs', '--all');
    expect(failureText(await b.take(path))).toContain(
      'the agent left work on the branch fix/it, which is not kept',
    );
  });

  it('is named beside a change that lacks it', async () => {
    const { b, path } = await afterSideBranch();
    write(path, { 'new.txt': 'x' });
    expect(await b.take(path)).toMatchObject({
      violations: [],
      leftOut: { refs: ['refs/heads/fix/it'] },
    });
  });

  it.each(['switch fix/it', 'merge --no-ff --no-edit fix/it', 'merge --squash fix/it'])(
    'is not named after git %s',
    async (command) => {
      const { b, path } = await afterSideBranch();
      sh(path, ...command.split(' '));
      const taken = await b.take(path);
      expect(paths(taken)).toEqual(['a.txt']);
      expect(taken.leftOut).toBeUndefined();
    },
  );

  it('includes the stash', async () => {
    const b = await bench(makeRepository());
    const { path } = await b.workspace();
    write(path, { 'a.txt': 'fixed\n' });
    sh(path, 'stash');
    expect(failureText(await b.take(path))).toContain('left work in the stash');
  });

  it('does not fail the collection if its objects are gone', async () => {
    const { b, path } = await afterSideBranch();
    rmSync(join(path, '.git', 'objects', sh(path, 'rev-parse', 'fix/it').slice(0, 2)), {
      recursive: true,
    });
    write(path, { 'new.txt': 'x' });
    expect(paths(await b.take(path))).toEqual(['new.txt']);
  });
});
