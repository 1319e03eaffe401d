/**
 * The adapter for macOS, with the real package on Linux. As root the package fails Skein's
 * self-test, so it runs as another user.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { canBeNobody, confinedMachine, hasBwrap } from './confined-machine.ts';
import { AS_MAC } from './as-mac.ts';

const isRoot = process.getuid!() === 0;

describe.skipIf(!hasBwrap || (isRoot && !canBeNobody))(
  'a confined program (full) through sandbox-runtime',
  () => {
    let machine: ReturnType<typeof confinedMachine>;
    beforeAll(() => {
      machine = confinedMachine('sandbox-runtime', isRoot);
      const secrets = [
        'home/.ssh/id_ed25519',
        'home/.codex/auth.json',
        'repo/.skein/operator.seed',
        'repo/[id]/.env',
      ];
      machine.write({
        ...Object.fromEntries(secrets.map((name) => [name, 'secret\n'])),
        'home/.npm/_logs/old': '',
      });
    });
    afterAll(() => machine.close());

    it('writes only to allowed paths, keeps its TMPDIR and arguments, and returns its exit code', async () => {
      const script = `for d in . "$TMPDIR" $REPO ~ ~/.npm/_logs; do (true >"$d/new") 2>/dev/null && echo "\${d#$BASE/}"; done
      git init -q . && mkdir .vscode && echo '"$(it'\\''s)"'; exit 7`;
      expect(await machine.run(script)).toEqual({
        code: 7,
        out: `.\ntemp-0\n"$(it's)"\n`,
        err: '',
      });
    });

    it('reads only the secrets that were granted', async () => {
      const seen = 'cd $BASE; grep -rls secret home repo | sort';
      expect((await machine.run(seen)).out).toBe('');
      const wish = {
        access: { read: ['~/.ssh/id_ed25519'] },
        sandbox: { writable: [machine.path('home/.codex')] },
      };
      expect((await machine.run(seen, wish)).out).toBe(
        'home/.codex/auth.json\nhome/.ssh/id_ed25519\n',
      );
    });

    it('saves a login, and leaves no hook in a preserved path', async () => {
      machine.write({ 'home/.agent/settings': 'old\n', 'home/.agent/login': 'old\n' });
      const state = machine.path('home/.agent');
      const sandbox = {
        writable: [state],
        preserved: [join(state, 'settings'), join(state, 'hooks')],
      };
      await machine.run(
        'cd ~/.agent; for f in settings hooks login; do echo new >tmp; mv tmp $f || echo new >$f; done',
        {
          sandbox,
        },
      );
      expect(machine.read('home/.agent/settings')).toBe('old\n');
      expect(machine.read('home/.agent/login')).toBe('new\n');
      expect(existsSync(join(state, 'hooks'))).toBe(false);
    });

    it('reaches a local server only with the network or a grant', async () => {
      const server = createServer((socket) => socket.end('hello')).listen(0, '127.0.0.1');
      await once(server, 'listening');
      onTestFinished(() => void server.close());
      const { port } = server.address() as { port: number };
      const ask = `'${process.execPath}' -e 'net.connect(${port}, "127.0.0.1").on("error", () => {}).pipe(process.stdout)'`;
      const wishes = [{}, { sandbox: { network: true } }, { access: { services: [String(port)] } }];
      const answers = await Promise.all(wishes.map((wish) => machine.run(ask, wish)));
      expect(answers.map(({ out }) => out)).toEqual(['', 'hello', 'hello']);
    });

    it('writes to a copy of the virtual environment', async () => {
      machine.write({ 'repo/.venv/pyvenv.cfg': '', 'repo/.venv/lib/module': 'old\n' });
      symlinkSync('lib', machine.path('repo/.venv/lib64'));
      const wish = {
        passed: { VIRTUAL_ENV: machine.path('repo/.venv') },
        fill: (tree: string) => mkdirSync(join(tree, '.git')),
      };
      const script =
        'echo new >>$VIRTUAL_ENV/lib64/module; cat $VIRTUAL_ENV/lib/module $REPO/.venv/lib/module';
      expect(await machine.run(script, wish)).toEqual({ code: 0, out: 'old\nnew\nold\n', err: '' });
    });
  },
);

it('the Seatbelt profile that the package makes for macOS has the paths and the network of the sandbox', () => {
  const entry = new URL(
    '../../../src/runtime/embedded/supervisor/sandbox-runtime.ts',
    import.meta.url,
  ).href;
  const script = `${AS_MAC}
    const backend = await (await import('${entry}')).loadSandboxRuntime();
    const sandbox = { mode: 'full', writable: ['/usr/lib'], hidden: ['/usr/share'], preserved: ['/usr/lib/[hooks]'] };
    console.log(JSON.stringify(await Promise.all([false, true].map((network) => backend.launcher({ ...sandbox, network }, '')))));`;
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script], {
    encoding: 'utf8',
  });
  const [check, agent] = (JSON.parse(stdout) as string[][]).map((words) =>
    words[2]!.replaceAll(/\s+/g, ' '),
  );
  const rule = (start: string) =>
    new RegExp(`\\(${start.replace('*', '\\*')} (.*?)\\(with message`).exec(check!)?.[1];
  expect(check).toMatch(/^exec env .*\/usr\/bin\/sandbox-exec -p .*\(deny default/);
  expect(rule('allow file-write*')).toContain('(subpath "/usr/lib")');
  expect(rule('deny file-write*')).toContain('(subpath "/usr/lib/[hooks]")');
  expect(rule('deny file-read*')).toContain('(subpath "/usr/share")');
  expect([check, agent].map((profile) => profile!.includes('(allow network*)'))).toEqual([
    false,
    true,
  ]);
});
