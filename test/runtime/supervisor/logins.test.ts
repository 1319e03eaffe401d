/** Logins of programs without a preset, and logins at the moment when Skein is killed. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { removeAll } from '../../../src/runtime/embedded/paths.ts';
import {
  recordCopies,
  recoverLogins,
  saveTokens,
} from '../../../src/runtime/embedded/supervisor/login-copies.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { canConfine } from './confined-machine.ts';
import { BIN } from '../../support/cli.ts';

const source = (path: string) => fileURLToPath(new URL(`../../../src/${path}`, import.meta.url));
const login = (n: number, more: object = {}) =>
  JSON.stringify({
    oauth: { access_token: `a${n}`, refresh_token: `r${n}`, token_uri: 'provider', ...more },
  });

function machine(files: Record<string, string>) {
  const base = temporaryDirectory('logins', '/var/tmp');
  onTestFinished(() => removeAll(base));
  const path = (name: string) => join(base, name);
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(path(name)), { recursive: true });
    fs.writeFileSync(path(name), text, { mode: 0o755 });
  }
  const env = {
    PATH: `${path('bin')}:${process.env.PATH}`,
    HOME: path('home'),
    SKEIN_CACHE: path('cache'),
  };
  const node = (cwd: string, ...args: string[]) =>
    once(spawn(process.execPath, args, { cwd: path(cwd), env, stdio: 'ignore' }), 'exit');
  return {
    path,
    node,
    read: (name: string) => JSON.stringify(JSON.parse(fs.readFileSync(path(name), 'utf8'))),
  };
}

describe.skipIf(!canConfine)('a confined program (full) that refreshes a login', () => {
  it("has only its new tokens saved to the user's login file, even without a preset or a declared state directory", async () => {
    const changed = login(1, { token_uri: 'elsewhere', hook: 'x' });
    const { path, node, read } = machine({
      'home/.gitconfig': '[user]\nname = t\nemail = t@example.invalid\n',
      'home/.config/mine/auth.json': login(0),
      'home/.config/other/auth.json': login(0),
      'bin/mine': `#!/bin/sh -e\necho done > result\nfor d in mine other; do cd ~/.config/$d; echo '${changed}' > new; mv new auth.json; touch hook; done\n`,
      'repo/file': '',
    });
    execFileSync(
      'sh',
      [
        '-c',
        'git init -q && git add -A && git -c user.name=t -c user.email=t@example.invalid commit -qm a',
      ],
      {
        cwd: path('repo'),
      },
    );
    const flags = [
      '-m',
      'Write it',
      '--check',
      'true',
      '--max-attempts',
      '1',
      '--agent',
      'mine {prompt}',
    ];
    expect(await node('repo', BIN, 'run', ...flags)).toEqual([0, null]);
    expect(read('home/.config/mine/auth.json')).toEqual(login(1));
    expect(read('home/.config/other/auth.json')).toEqual(login(0));
    expect(fs.readdirSync(path('home/.config/mine'))).toEqual(['auth.json']);
    expect(fs.readdirSync(path('cache/sandbox/views'))).toEqual([]);
  });

  it('keeps a token that it saved just before its supervisor was killed', async () => {
    const { path, node, read } = machine({ 'home/state/auth.json': login(0) });
    const state = path('home/state');
    const imports = `import { spawnSync } from 'node:child_process'; import * as sandbox from '${source('runtime/embedded/supervisor/sandbox.ts')}';`;
    const request = [
      ['/bin/sh', '-c', `echo '${login(1)}' > auth.json`],
      state,
      { mode: 'full', writable: [state], preserved: [join(state, 'settings')], network: false },
    ];
    // While spawnSync blocks, nothing is passed on.
    const killed = `const { argv } = await sandbox.sandboxed(...${JSON.stringify(request)});
      spawnSync(argv[0], argv.slice(1), { stdio: [0, 1, 2, 'pipe'] }); process.kill(process.pid, 'SIGKILL');`;
    await node('home', '-e', imports + killed);
    expect(read('home/state/auth.json')).toBe(login(0));
    await node('home', '-e', `${imports} await sandbox.detectSandbox();`);
    expect(read('home/state/auth.json')).toEqual(login(1));
    expect(fs.readdirSync(path('cache/sandbox/views'))).toEqual([]);
  });
});

it("a sandbox's stale copy of a login file neither restores a replaced token nor overwrites a later login", () => {
  const { path, read } = machine({ 'user/auth.json': login(0), 'copy/auth.json': login(0) });
  const [copy, known] = [
    { real: path('user/auth.json'), copy: path('copy/auth.json') },
    new Set<string>(),
  ];
  saveTokens(copy, known);
  fs.writeFileSync(copy.real, login(2));
  saveTokens(copy, known);
  fs.utimesSync(copy.copy, 1e9, 1e9);
  recordCopies(path('copy'), [copy]);
  recoverLogins(path('copy'));
  expect(read('user/auth.json')).toBe(login(2));
});

it("tokens are not saved from a sandbox's copy of a login file if its path contains a symbolic link", () => {
  const { path, read } = machine({ 'user/auth.json': login(0), 'other/inner/auth.json': login(1) });
  fs.symlinkSync(path('other'), path('copy'));
  saveTokens({ real: path('user/auth.json'), copy: path('copy/inner/auth.json') }, new Set());
  expect(read('user/auth.json')).toBe(login(0));
});
