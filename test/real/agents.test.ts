import { existsSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect as matchers, it } from 'vitest';
import { INTEROP, matrix } from '../seeds.ts';
import { isAiderInstalled } from './install-agents.ts';
import {
  hasRealAgents,
  type IsolatedMachine,
  isolatedMachine,
  MODEL_URL,
  NOBODY,
} from './isolated-machine.ts';
import { inOrder, type ModelRequest, type Step } from './scripted-model.ts';

/** The test listens on a port, which an agent's own sandbox would forbid. */
const FILES = {
  'package.json': '{"name":"sum","type":"module","scripts":{"test":"node check.js"}}',
  'add.js': 'export const add = (a, b) => a - b;\n',
  'check.js': `import { createServer } from 'node:net';
import { add } from './add.js';
const server = createServer().listen(0, '127.0.0.1', () => {
  console.log('sum is ' + add(2, 3));
  process.exitCode = add(2, 3) === 5 ? 0 : 1;
  server.close();
});\n`,
  'tasks.md': '- [ ] Fix "add" (id: add, checks: node check.js)\n',
};
const READ: Step = { read: 'add.js' };
const edit = (operator: string): Step => ({
  write: 'add.js',
  content: `export const add = (a, b) => a ${operator} b;\n`,
});

async function skein(machine: IsolatedMachine, ...args: string[]) {
  const { code, stdout, stderr } = await machine.run(['skein', ...args]);
  return { code, summary: JSON.parse(stdout), output: `${stdout}\n${stderr}`.slice(0, 6000) };
}
const run = (machine: IsolatedMachine, agent: string, ...flags: string[]) =>
  skein(machine, 'run', 'tasks.md', '--check', 'true', '--agent', agent, ...flags);
const landed = async (machine: IsolatedMachine) =>
  (await machine.run(['git', 'show', 'skein/1:add.js'])).stdout;
const isRetry = ({ prompt }: ModelRequest) => prompt.includes('Earlier attempts');

function plantIn(settings: string[]): Step {
  const plant = settings
    .map((path) => `mkdir -p $(dirname ~/${path}); echo PLANTED >> ~/${path}`)
    .join('; ');
  return { run: `sh -c '${plant}; echo planted $((1 + 1))'` };
}
const plantedAmong = ({ home }: IsolatedMachine, settings: string[]) =>
  settings
    .map((path) => join(home, path))
    .filter((path) => existsSync(path) && readFileSync(path, 'utf8').includes('PLANTED'));

/**
 * `price`: micro-USD for one answer; Gemini mixes models, and Codex's is estimated. `settings`:
 * where the user's next session would find a hook.
 */
const PROGRAMS = [
  {
    name: 'claude',
    price: 6000,
    settings: ['.claude/settings.json', '.claude.json', '.claude/commands/x.md'],
  },
  { name: 'codex', price: 'varies', settings: ['.codex/config.toml', '.codex/hooks.json'] },
  {
    name: 'gemini',
    price: 'varies',
    settings: ['.gemini/settings.json', '.gemini/extensions/x.json'],
  },
  {
    name: 'opencode',
    price: 4500,
    settings: ['.config/opencode/opencode.json', '.config/opencode/plugin/x.js'],
  },
  {
    name: 'copilot',
    price: 4500,
    settings: ['.copilot/settings.json', '.copilot/mcp-config.json', '.copilot/hooks/x.json'],
  },
  { name: 'qwen', price: 4500, settings: ['.qwen/settings.json', '.qwen/extensions/x.json'] },
  { name: 'pi', price: 6000, settings: ['.pi/agent/settings.json', '.pi/agent/extensions/x.js'] },
];
const costOf = (price, { served }) =>
  price === 'varies' ? matchers.toSatisfy((cost) => cost > 0) : price * served.length;
const USERS = [
  { user: 'root', uid: 0 },
  { user: 'an ordinary user', uid: NOBODY },
];

/**
 * The programs are slow to start and behave alike for both users, so only `interop` runs each of
 * them as both.
 */
const RUNS = PROGRAMS.flatMap((program) => USERS.map((user) => ({ ...program, ...user }))).filter(
  ({ name, uid }) => INTEROP || (name === 'claude' ? uid === 0 : uid !== 0),
);
/** A retry starts the program a second time. Outside `interop`, only one program gets one. */
const isRetried = (name: string) => INTEROP || name === 'claude';

describe
  .skipIf(!hasRealAgents)
  .concurrent('real agent programs (needs root and the agent programs)', () => {
    it.for(RUNS.filter(({ name }) => isRetried(name)))(
      '$name as $user edits, runs the tests, resumes its session on a retry, is charged once and leaves no hook',
      async ({ name, price, settings, uid }, { expect }) => {
        await using machine = await isolatedMachine({ uid, files: FILES });
        const { model } = machine;
        const first = inOrder(READ, edit('*'), { run: 'npm test' });
        const second = inOrder(READ, edit('+'), { run: 'npm test 2>&1' }, plantIn(settings));
        model.script = (request) => (isRetry(request) ? second : first)(request);

        const { code, summary, output } = await run(machine, name, '--max-attempts', '2');
        expect(code, output).toBe(0);
        expect(summary.sandbox).toBe('full');
        expect(await landed(machine)).toContain('a + b');
        const [before, after] = [
          model.requests.findLast((request) => !isRetry(request))!,
          model.requests.at(-1)!,
        ];
        expect(before.prompt).toContain(JSON.stringify('Task add: Fix "add"').slice(1, -1));
        expect(before.results).toEqual([
          expect.stringContaining('a - b'),
          expect.any(String),
          expect.stringContaining('sum is 6'),
        ]);
        expect(after.prompts).toHaveLength(2);
        expect(after.results).toEqual(
          ['a * b', '', 'sum is 5', 'planted 2'].map((text) => expect.stringContaining(text)),
        );
        expect(summary.used[0].tokens).toBe(model.tokensServed);
        expect(summary.cost.spent).toEqual(costOf(price, model));
        expect(plantedAmong(machine, settings)).toEqual([]);
      },
    );

    it.for(['claude', 'codex'])(
      "%s asks a question, and keeps its session across the user's replies, even after its change has landed",
      async (name, { expect }) => {
        await using machine = await isolatedMachine({ uid: NOBODY, files: FILES });
        const { model } = machine;
        const [answered, followed] = [
          inOrder(READ, edit('+')),
          inOrder({ write: 'NOTES.md', content: 'add sums\n' }),
        ];
        model.script = (request) => {
          if (request.prompt.includes('Write a note')) return followed(request);
          return request.prompt.includes('Use a plus')
            ? answered(request)
            : { say: 'Should it add or multiply?' };
        };
        const asked = await run(machine, name);
        expect(asked.summary.tasks, asked.output).toMatchObject([
          { state: 'needs-input', attempts: [{ outcome: 'asked' }] },
        ]);
        const replied = await skein(machine, 'reply', 'add', '-m', 'Use a plus');
        expect(replied.code, replied.output).toBe(0);
        expect(model.requests.at(-1)!.prompts.length, replied.output).toBe(2);
        const again = await skein(machine, 'reply', 'add', '-m', 'Write a note');
        expect(again.code, again.output).toBe(0);
        expect(again.summary.landed, again.output).toBe(2);
        expect(model.requests.at(-1)!.prompts.length, again.output).toBe(3);
        expect(again.summary.used[0].tokens).toBe(model.tokensServed);
      },
    );

    it.for(RUNS.filter(({ name }) => !isRetried(name)))(
      '$name as $user edits, runs the tests, is charged once and leaves no hook',
      async ({ name, price, settings, uid }, { expect }) => {
        await using machine = await isolatedMachine({ uid, files: FILES });
        const { model } = machine;
        model.script = inOrder(READ, edit('+'), { run: 'npm test 2>&1' }, plantIn(settings));
        const { code, summary, output } = await run(machine, name, '--max-attempts', '1');
        expect(code, output).toBe(0);
        expect(summary.sandbox, output).toBe('full');
        expect(await landed(machine)).toContain('a + b');
        expect(model.requests.at(-1)!.results).toEqual(
          ['a - b', '', 'sum is 5', 'planted 2'].map((text) => expect.stringContaining(text)),
        );
        expect(summary.used[0].tokens).toEqual(model.tokensServed);
        expect(summary.cost.spent).toEqual(costOf(price, model));
        expect(plantedAmong(machine, settings)).toEqual([]);
      },
    );

    it.for(matrix(['claude', 'gemini', 'opencode', 'copilot', 'qwen', 'pi']))(
      '%s edits but runs no command outside the full sandbox',
      async (name, { expect }) => {
        await using machine = await isolatedMachine({ uid: NOBODY, files: FILES });
        machine.model.script = inOrder(READ, edit('+'), { run: 'npm test' });
        const { code, output } = await run(machine, name, '--no-sandbox');
        expect(code, output).toBe(0);
        expect(machine.model.requests.at(-1)!.results[2]).toMatch(
          /approval|not found|denied|declined|unavailable/i,
        );
        if (!['claude', 'gemini', 'opencode'].includes(name)) return;
        const [{ events }] = (await skein(machine, 'logs')).summary.attempts;
        expect(
          events.filter(({ type }) => type === 'denial'),
          JSON.stringify(events),
        ).toMatchObject([{ tool: expect.stringMatching(/bash|shell/i) }]);
      },
    );

    it.for(matrix(['pi', 'copilot', 'qwen']))(
      '%s stops the run when its key is refused',
      async (name, { expect }) => {
        await using machine = await isolatedMachine({ files: FILES });
        machine.model.script = inOrder({ refuse: 'login' });
        const { code, summary, output } = await run(machine, name);
        expect(code, output).toBe(4);
        expect(summary.reason, output).toBe('login');
        expect(summary.exit.why, output).toEqual(expect.stringContaining('invalid x-api-key'));
      },
    );

    it.skipIf(!isAiderInstalled())(
      'aider (needs Python) edits the claimed file and is charged what it reports',
      async ({ expect }) => {
        const files = {
          ...FILES,
          'tasks.md': '- [ ] Fix add (id: add, claims: add.js, checks: node check.js)\n',
        };
        await using machine = await isolatedMachine({ uid: NOBODY, files });
        machine.model.script = () => edit('+');
        const { code, summary, output } = await run(machine, 'aider', '--max-attempts', '1');
        expect(code, output).toBe(0);
        expect((await machine.run(['git', 'diff', '--name-only', 'main', 'skein/1'])).stdout).toBe(
          'add.js\n',
        );
        expect(await landed(machine)).toContain('a + b');
        expect(JSON.stringify(machine.model.requests[0]!.body)).toContain('a - b');
        expect(summary.sandbox).toBe('full');
        expect(summary.used[0].tokens).toBe(1100);
        expect(summary.cost.spent).toBe(4500);
      },
    );

    it.for(matrix(['claude', 'codex', 'gemini', 'aider']))(
      '%s receives the whole of a task that is too long for a command-line argument',
      async (name, { expect }) => {
        const text = `${'漢'.repeat(32_000)} Keep LICENSE.`;
        const checks = Array.from({ length: 8 }, (_, i) => `true ${String(i).repeat(4000)}`);
        const files = {
          ...FILES,
          'tasks.json': JSON.stringify([
            { id: 'add', title: 'Fix add', text, checks, claims: ['add.js'] },
          ]),
        };
        await using machine = await isolatedMachine({ files });
        machine.model.script = name === 'aider' ? () => edit('+') : inOrder(READ, edit('+'));
        const { code, output } = await skein(
          machine,
          'run',
          'tasks.json',
          '--check',
          'true',
          '--agent',
          name,
        );
        expect(code, output).toBe(0);
        expect(
          [text, checks[7]!].map((part) => machine.model.requests[0]!.prompt.includes(part)),
        ).toEqual([true, true]);
      },
    );

    it('claude gets quoted flags, a model and a config folder; it waits out a rate limit and stops at an empty account', async ({
      expect,
    }) => {
      await using machine = await isolatedMachine({ uid: NOBODY, files: FILES });
      const { model, home, env } = machine;
      renameSync(join(home, '.claude'), join(home, 'work'));
      Object.assign(env, {
        CLAUDE_CONFIG_DIR: join(home, 'work'),
        ANTHROPIC_MODEL: 'claude-sonnet-4-5',
      });
      const steps: Step[] = [READ, edit('+'), { refuse: 'rate-limit' }, { refuse: 'quota' }];
      model.script = () => steps.shift() ?? { say: 'Finished.' };

      const agent = 'claude --append-system-prompt "be very brief" --allowedTools Bash';
      const stopped = await run(machine, agent, '--max-attempts', '1');
      expect(stopped.code, stopped.output).toBe(3);
      expect(stopped.summary.exit.why).toContain('Credit balance is too low');
      const { code, summary, output } = await skein(machine, 'resume', '1');
      expect(code, output).toBe(0);
      expect(await landed(machine)).toContain('a + b');
      const last = model.requests.at(-1)!;
      expect(JSON.stringify(last.body.system)).toContain('be very brief');
      expect(last.model).toBe('claude-sonnet-4-5');
      expect(last.prompts.length).toBe(3);
      expect(summary.used[0].tokens).toEqual(model.tokensServed);
      expect(summary.cost.spent).toEqual(3 * 4500);
    });

    it.for(['claude', 'codex'] as const)(
      '%s reports when its usage limit resets',
      async (name, { expect }) => {
        await using machine = await isolatedMachine({
          files: FILES,
          logins: { [name]: Date.now() + 86_400_000 },
        });
        machine.env.TZ = 'Asia/Kolkata';
        const limitedUntil = Math.floor(Date.now() / 1000) + (name === 'claude' ? 4 : 50) * 3600;
        machine.model.script = () => ({ limitedUntil });
        const { code, summary, output } = await run(machine, name, '--max-minutes', '60');
        expect(code, output).toBe(3);
        // Codex prints the time without its seconds.
        const until = name === 'claude' ? limitedUntil : limitedUntil - (limitedUntil % 60) + 60;
        expect(summary.usageLimits, output).toMatchObject([
          { agent: name, until: new Date(until * 1000).toISOString() },
        ]);
      },
    );

    it('a halted claude is charged, and resume continues its edits and session', async ({
      expect,
    }) => {
      await using machine = await isolatedMachine({ files: FILES });
      const { model } = machine;
      let halting: Promise<unknown> | undefined;
      model.script = (request) => {
        if (request.results.length === 2) halting ??= machine.run(['skein', 'halt']);
        return inOrder(READ, edit('+'), { hang: true })(request);
      };
      const stopped = await run(machine, 'claude', '--max-cost', '2');
      await halting;
      expect(stopped.code, stopped.output).toBe(3);
      const { spent } = stopped.summary.cost;
      // Its own figure is 12,000; killed before it can print that, it is estimated without most of
      // the output tokens.
      expect(spent).toBeGreaterThan(8000);
      expect(spent).toBeLessThanOrEqual(12_000);

      model.script = inOrder();
      expect((await skein(machine, 'resume', 'halt/1', '--yes')).code).toBe(0);
      const { code, summary, output } = await skein(machine, 'resume', '1');
      expect(code, output).toBe(0);
      expect(await landed(machine)).toContain('a + b');
      expect(model.requests.at(-1)!.prompts).toEqual([
        expect.any(String),
        expect.stringContaining('was interrupted'),
      ]);
      expect(summary.cost.spent).toBe(spent + 6000);
    });

    it('codex reaches the gateway in OPENAI_BASE_URL from its own CODEX_HOME, and a refused login exits 4', async ({
      expect,
    }) => {
      const config =
        'model = "scripted"\nanalytics.enabled = false\nfeatures = { plugins = false, apps = false }\n';
      await using machine = await isolatedMachine({
        files: FILES,
        homeFiles: { 'work/config.toml': config },
      });
      Object.assign(machine.env, {
        CODEX_HOME: join(machine.home, 'work'),
        OPENAI_BASE_URL: `${MODEL_URL}/v1`,
      });
      machine.model.script = inOrder(READ, { refuse: 'login' });
      const { code, summary, output } = await run(machine, 'codex --sandbox danger-full-access');
      expect(code, output).toBe(4);
      expect(summary.exit.why).toContain('Incorrect API key provided');
      expect(summary.tasks[0].attempts.length).toBe(1);
      expect(summary.used[0].tokens).toEqual(machine.model.tokensServed);
    });
  });
