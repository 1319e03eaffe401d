import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { describe, it, vi } from 'vitest';
import { matrix } from '../seeds.ts';
import {
  hasRealAgents,
  type IsolatedMachine,
  isolatedMachine,
  NOBODY,
} from './isolated-machine.ts';
import { inOrder, type ModelRequest } from './scripted-model.ts';
import { type Account, loginFile } from './token-endpoint.ts';

const FILES = { 'tasks.md': '- [ ] Write a (id: a)\n- [ ] Write b (id: b)\n' };
const OWN_SESSION = { claude: ['claude', '-p'], codex: ['codex', 'exec'], pi: ['pi', '-p'] };
const EXPIRED = Date.now() - 60_000;
const VALID = Date.now() + 3_600_000;

const taskOf = ({ prompt }: ModelRequest) => /Task (\w+):/.exec(prompt)?.[1];
const writesItsFile = (request: ModelRequest) =>
  (taskOf(request) === undefined
    ? inOrder()
    : inOrder({ write: `${taskOf(request)}.txt`, content: 'x\n' }))(request);
const run = (machine: IsolatedMachine, agent: string) =>
  machine.run([
    'skein',
    'run',
    'tasks.md',
    '--check',
    'true',
    '--max-agents',
    '2',
    '--max-attempts',
    '1',
    '--agent',
    agent,
  ]);
const pathOf = (machine: IsolatedMachine, account: Account) =>
  join(machine.home, loginFile(account)[0]);
/** A real endpoint takes a while, and that is when a second program would redeem the same token. */
const slowly = () => setTimeout(2000);

describe.skipIf(!hasRealAgents)(
  'subscription logins of real agent programs (needs root and the agent programs)',
  () => {
    it.concurrent.for(matrix(['claude', 'codex', 'pi'] as const, 2))(
      'parallel agents of %s refresh an expired login once, and the user can refresh it again',
      async (name, { expect }) => {
        await using machine = await isolatedMachine({
          uid: NOBODY,
          files: FILES,
          logins: { [name]: EXPIRED },
        });
        const { logins } = machine.model;
        logins.beforeAnswer = slowly;
        machine.model.script = writesItsFile;
        const { code, stdout, stderr } = await run(machine, name);
        expect(code, stdout + stderr).toBe(0);
        expect(JSON.parse(stdout).sandbox).toBe('full');
        expect(logins.redemptions).toEqual([`rt-${name}-0 ok`]);
        const { nlink, mode } = statSync(pathOf(machine, name));
        expect(nlink).toBe(1);
        expect(mode & 0o777).toBe(0o600);
        expect(readFileSync(pathOf(machine, name), 'utf8')).toEqual(
          expect.stringContaining(`rt-${name}-1`),
        );
        if (name === 'pi') return; // it refreshes by the clock alone

        logins.generationMin = 2;
        logins.beforeAnswer = () => Promise.resolve();
        const own = await machine.run([...OWN_SESSION[name], 'Hello']);
        // After a revocation Codex by itself sometimes refreshes twice, so only the first
        // redemption is Skein's concern.
        expect(own.code, own.stdout + own.stderr).toBe(0);
        expect(logins.redemptions[1], own.stdout + own.stderr).toBe(`rt-${name}-1 ok`);
      },
    );

    it.for(matrix(['claude', 'codex'] as const))(
      "a login of %s that lapses while two agents and the user's session work is refreshed for all of them",
      async (name, { expect }) => {
        await using machine = await isolatedMachine({
          uid: NOBODY,
          files: FILES,
          logins: { [name]: VALID },
        });
        const { model } = machine;
        // Each of the three waits in a command. The first to continue refreshes, and the others
        // continue while it waits for its token.
        const gate = (who: string) => join(machine.home, '..', `go-${who}`);
        model.script = (request) => {
          const who = taskOf(request) ?? 'user';
          const waits = { run: `until [ -e ${gate(who)} ]; do sleep 0.1; done` };
          return inOrder(
            waits,
            ...(who === 'user' ? [] : [{ write: `${who}.txt`, content: 'x\n' }]),
          )(request);
        };
        const allows = name === 'claude' ? '--allowedTools=Bash' : '--sandbox=danger-full-access';
        const ended = Promise.all([
          run(machine, name),
          machine.run([...OWN_SESSION[name], allows, 'Hello']),
        ]);
        await vi.waitUntil(() => new Set(model.requests.map(taskOf)).size === 3, {
          timeout: 120_000,
        });
        model.logins.generationMin = 1;
        const release = () => ['b', 'user'].forEach((who) => writeFileSync(gate(who), ''));
        // Codex has no lock, so its own sessions cannot refresh at the same moment either.
        if (name === 'claude') model.logins.beforeAnswer = () => (release(), slowly());
        writeFileSync(gate('a'), '');
        await vi.waitUntil(
          () => readFileSync(pathOf(machine, name), 'utf8').includes(`rt-${name}-1`),
          { timeout: 60_000 },
        );
        release();

        const results = await ended;
        expect(
          results.map(({ code }) => code),
          JSON.stringify(results),
        ).toEqual([0, 0]);
        const [first, ...later] = model.logins.redemptions;
        expect(first).toBe(`rt-${name}-0 ok`);
        expect(later.filter((each) => !each.endsWith(' ok'))).toEqual([]);
        expect(readdirSync(dirname(pathOf(machine, name)))).not.toContain('.oauth_refresh.lock');
      },
    );

    it.for([
      ['all of them need', ['a', 'b', 'c', 'd']],
      ['only one of them needs', ['c']],
    ] as const)(
      'a login of claude that expires under four agents is refreshed once when %s it',
      async ([, active], { expect }) => {
        const tasks = ['a', 'b', 'c', 'd'];
        const files = { 'tasks.md': tasks.map((id) => `- [ ] Write ${id} (id: ${id})\n`).join('') };
        await using machine = await isolatedMachine({
          uid: NOBODY,
          files,
          logins: { claude: VALID },
        });
        const { model } = machine;
        const gate = (task?: string) => join(machine.home, '..', `go-${task}`);
        model.logins.beforeAnswer = slowly;
        model.script = (request) =>
          inOrder({
            run: `until [ -e ${gate(taskOf(request))} ]; do sleep 0.1; done; echo x > ${taskOf(request)}.txt`,
          })(request);
        const ended = machine.run(
          'skein run tasks.md --check true --max-agents 4 --max-attempts 1 --agent claude'.split(
            ' ',
          ),
        );
        await vi.waitUntil(() => new Set(model.requests.map(taskOf)).size === tasks.length, {
          timeout: 120_000,
        });
        writeFileSync(pathOf(machine, 'claude'), loginFile('claude', EXPIRED)[1]);
        model.logins.generationMin = 1;
        for (const task of active) writeFileSync(gate(task), '');
        await vi.waitUntil(() => model.logins.redemptions.length > 0, { timeout: 60_000 });
        for (const task of tasks) writeFileSync(gate(task), '');

        const { code, stdout, stderr } = await ended;
        expect(code, stdout + stderr).toBe(0);
        expect(model.logins.redemptions).toEqual(['rt-claude-0 ok']);
      },
    );

    it('a run that is stopped while codex waits for its new token keeps that token', async ({
      expect,
    }) => {
      await using machine = await isolatedMachine({ files: FILES, logins: { codex: EXPIRED } });
      machine.model.script = inOrder({ hang: true });
      machine.model.logins.beforeAnswer = async () => {
        const pid = Number(readFileSync(join(machine.home, 'pid'), 'utf8'));
        process.kill(pid, 'SIGINT');
        await setTimeout(300);
        process.kill(pid, 'SIGINT'); // the second one stops agents at once
        await slowly();
      };
      const { stdout } = await machine.run([
        'sh',
        '-c',
        'echo $$ > ~/pid; exec skein run tasks.md --check true --agent codex',
      ]);
      expect(JSON.parse(stdout).phase).toBe('stopped');
      expect(machine.model.logins.redemptions).toEqual(['rt-codex-0 ok']);
      expect(readFileSync(pathOf(machine, 'codex'), 'utf8')).toContain('rt-codex-1');
    });

    it('a run that is killed while codex waits for its new token keeps that token', async ({
      expect,
    }) => {
      await using machine = await isolatedMachine({ files: FILES, logins: { codex: EXPIRED } });
      machine.model.script = inOrder({ hang: true });
      machine.model.logins.beforeAnswer = async () => {
        process.kill(Number(readFileSync(join(machine.home, 'pid'), 'utf8')), 'SIGKILL');
        await setTimeout(300);
      };
      const saved =
        'for i in $(seq 100); do grep -q rt-codex-1 ~/.codex/auth.json && break; sleep 0.1; done';
      await machine.run([
        'sh',
        '-c',
        `skein run tasks.md --check true --agent codex & echo $! > ~/pid; wait; ${saved}`,
      ]);
      expect(machine.model.logins.redemptions).toEqual(['rt-codex-0 ok']);
      expect(readFileSync(pathOf(machine, 'codex'), 'utf8')).toContain('rt-codex-1');
    });
  },
);
