// `skein open --shell` and `--agent`, in a real pseudo-terminal.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { readEntryRange } from '../../../src/runtime/embedded/store/ledger/entries.ts';
import { hasPostgres } from '../../runtime/postgres/server.ts';
import { canBeNobody, canConfine } from '../../runtime/supervisor/confined-machine.ts';
import { previewProject } from './preview-project.ts';
import { environment } from './process.ts';
import { hasScript, inTerminal, SKEIN } from './session-terminal.ts';

const CHECK = "checks: ['! grep -q Broken title.txt']\nevidence: off\n";
const REPRODUCE = { 'skein.yaml': CHECK.replace('evidence: off', 'reproduce: true') };
const AS_NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--'];

function sessionProject({ files = {}, env = {}, asNobody = false } = {}) {
  const project = previewProject({ files: { 'skein.yaml': CHECK, ...files }, asNobody });
  const { top } = project;
  const terminal = (line) =>
    inTerminal(line, top, { ...environment(top), ...env }, asNobody ? AS_NOBODY : []);
  return {
    ...project,
    terminal,
    open: (args) => terminal(`exec ${SKEIN} open ${args}`),
    committed: (path) =>
      execFileSync('git', ['-c', 'safe.directory=*', 'show', `skein/1:${path}`], {
        cwd: top,
      }).toString(),
    saved: (path) => readFileSync(join(top, '.skein/checkouts/1/mine', path), 'utf8'),
  };
}

const NEW_TASK = "-m 'Rename the page (id: mine)' --shell";

describe.skipIf(!canConfine || !hasScript)(
  'in a sandbox (full), a session',
  { timeout: 400_000 },
  () => {
    it('on a new task is confined, follows the terminal, and hands in its edits', async () => {
      const project = sessionProject({
        files: { ...REPRODUCE, '.gitignore': '.env*\n', '.worktreeinclude': '.env.test\n' },
      });
      writeFileSync(join(project.top, '.env.test'), 'included');
      writeFileSync(join(project.top, '.env'), 'private');
      const session = project.open(NEW_TASK);
      expect(await session.ask('cat .env*')).toBe('included');
      await session.ask(`touch ${project.top}/planted`);
      expect(existsSync(join(project.top, 'planted'))).toBe(false);
      expect(await session.ask('echo "[$CI]"; stty size')).toBe('[]\n30 200');
      session.resize(40, 150);
      await expect.poll(() => session.ask('stty size'), { timeout: 60_000 }).toBe('40 150');

      session.type('echo sleeping$((1 + 1)); sleep 600\r');
      await session.see(/sleeping2/);
      session.type('\u0003');
      await session.see(/\^C\n[$#] $/);
      expect((await project.open('mine --shell').ended).screen).toContain('has a session already');
      await session.ask('echo Café >title.txt; git commit -qam wip; echo new >added.txt');
      session.type('exit\r');
      const { code, screen } = await session.ended;
      expect(code, screen).toBe(0);
      expect(project.committed('title.txt')).toBe('Café\n');
      expect(project.committed('added.txt')).toBe('new\n');

      const { entries } = readEntryRange(repositoryPlaces(project.top).store('1'), 0, 10_000);
      const bodies = entries.map((entry) => Buffer.from(entry.body ?? []).toString());
      expect(
        bodies.filter((text) => text.includes('"sent":"session"')).map((text) => JSON.parse(text)),
      ).toMatchObject([{ task: 'mine', program: 'shell' }]);
      expect((await project.skein('verify', '1')).code).toBe(0);
    });

    it('keeps its edits through a failed check, a closed terminal, a kill and a halt', async () => {
      const project = sessionProject();
      const failing = project.open(NEW_TASK);
      await failing.ask('echo Broken >title.txt');
      failing.type('exit\r');
      expect((await failing.ended).screen).toContain('not done');
      expect(project.committed('title.txt')).toBe('Old title\n');

      const closed = project.open('mine --shell');
      expect(await closed.ask('cat title.txt; echo Closed >title.txt')).toBe('Broken');
      closed.close();
      await expect.poll(() => project.saved('title.txt'), { timeout: 60_000 }).toBe('Closed\n');
      await expect
        .poll(() => existsSync(join(project.top, '.git/worktrees/mine/skein-session.json')), {
          timeout: 60_000,
        })
        .toBe(false);

      const killed = project.terminal(`sleep 2; echo pid $$; exec ${SKEIN} open mine --shell`);
      expect(await killed.ask('cat title.txt; echo Killed >title.txt')).toBe('Closed');
      process.kill(Number((await killed.see(/pid (\d+)/))[1]), 'SIGKILL');
      await killed.ended;
      expect(JSON.parse((await project.skein('open', 'mine')).out).hasEdits).toBe(true);
      expect(project.saved('title.txt')).toBe('Killed\n');

      const halted = project.open('mine --shell');
      await halted.ask('echo Halted >title.txt');
      await project.skein('halt', 'run/1');
      expect(await halted.ended).toMatchObject({
        code: 3,
        screen: expect.stringContaining('halted'),
      });
      expect(project.saved('title.txt')).toBe('Halted\n');
      expect((await project.open('mine --shell').ended).code).toBe(3);
    });

    it("on a ready task cannot type into the user's shell", async () => {
      const project = sessionProject();
      await project.run();
      const session = project.terminal(
        `${SKEIN} open title --shell; echo outer shell; read line; echo "read [$line]"`,
      );
      expect(await session.ask('cat title.txt')).toBe('New title');
      // TIOCSTI on its own terminal, a query that the emulator answers, and a write to the
      // clipboard.
      const inject = `perl -e 'open T, "/dev/tty"; ioctl T, 0x5412, $_ for split //, "planted\\n"'`;
      session.type(`${inject}; printf '\\033[5n\\033[6n\\033]52;c;bHMK\\007'; exit\r`);
      await session.see(/outer shell/);
      session.type('typed\r');
      const { screen, raw } = await session.ended;
      expect(screen).toContain('nothing was edited');
      expect(raw).toContain('read [typed]');
      expect(raw).not.toContain('\u001B]52');
    });

    it("starts a preset's interactive mode, with the user's flags", async () => {
      const project = sessionProject({ files: REPRODUCE });
      const program = join(dirname(project.top), 'bin', 'claude');
      mkdirSync(dirname(program));
      writeFileSync(
        program,
        '#!/bin/sh\n[ -t 0 ] && echo "started with $*."; read title; echo "$title" >title.txt\n',
        {
          mode: 0o755,
        },
      );
      const session = project.terminal(
        `PATH=${dirname(program)}:$PATH ${SKEIN} open -m 'Rename' --agent 'claude --model haiku'`,
      );
      await session.see(/started with --session-id [\w-]{36} --model haiku\./);
      session.type('Typed title\r');
      const { code, screen } = await session.ended;
      expect(code, screen).toBe(0);
      expect(project.committed('title.txt')).toBe('Typed title\n');
    });

    it.skipIf(!hasPostgres || !canBeNobody)(
      'of an ordinary user has its own PostgreSQL, which survives Ctrl-C',
      async () => {
        const project = sessionProject({
          files: { 'skein.yaml': `${CHECK}services: [postgres]\n` },
          asNobody: true,
        });
        const session = project.open(NEW_TASK);
        await session.ask('psql "$DATABASE_URL" -qc "create table notes as select 7"');
        session.type('\u0003');
        await session.see(/\^C\n[$#] $/);
        expect(await session.ask('psql "$DATABASE_URL" -Atc "table notes"')).toBe('7');
        session.type('exit\r');
        expect((await session.ended).code).toBe(0);
      },
    );
  },
);

it.skipIf(!hasScript)(
  'on a terminal, a session without a sandbox overwrites no edit that was made in the checkout meanwhile',
  { timeout: 400_000 },
  async () => {
    const project = sessionProject();
    const session = project.open(`${NEW_TASK} --no-sandbox`);
    await session.ask('echo Session >title.txt');
    const checkout = join(project.top, '.skein/checkouts/1/mine');
    writeFileSync(join(checkout, 'title.txt'), 'Checkout\n');
    writeFileSync(join(checkout, 'other.txt'), 'Other\n');
    expect((await project.skein('reply', 'mine')).out).toContain('is open in a session');
    session.type('exit\r');
    expect(await session.ended).toMatchObject({
      code: 1,
      screen: expect.stringContaining('cannot be taken'),
    });
    expect(project.saved('title.txt')).toBe('Checkout\n');

    writeFileSync(join(checkout, 'title.txt'), 'Old title\n');
    expect((await project.skein('reply', 'mine')).code).toBe(0);
    expect(project.committed('title.txt')).toBe('Session\n');
    expect(project.committed('other.txt')).toBe('Other\n');
  },
);

it.each([
  [['title', '--shell'], 'a session needs a terminal'],
  [['-m', 'Rename'], 'a session needs a program'],
  [['title', '-m', 'Rename', '--shell'], 'a session has one task'],
  [['title', '--shell', '--check', 'true'], 'applies only to a new task'],
])('refuses skein open %j', { timeout: 60_000 }, async (args, message) => {
  const { code, out } = await sessionProject().skein('open', ...args);
  expect(code).toBe(2);
  expect(out).toContain(message);
});
