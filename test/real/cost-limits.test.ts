/**
 * Cost limits with the real agent programs and no price set, measured by the provider's own meter.
 */
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { areAgentsInstalled, isAiderInstalled } from './install-agents.ts';
import {
  hasRealAgents,
  type IsolatedMachine,
  isolatedMachine,
  MODEL_URL,
} from './isolated-machine.ts';
import { matrix } from '../seeds.ts';

/** The provider's prices in USD per million tokens: input, cached input and output. */
const RATES = {
  'claude-sonnet-4-5': [3, 0.3, 15],
  'claude-opus-4-5': [5, 0.5, 25],
  'claude-opus-5-5': [4, 0.2, 20],
  'gpt-5': [1.25, 0.125, 10],
  'gemini-2.5-pro': [1.25, 0.125, 10],
};
const CLAUDE = 'claude --model claude-sonnet-4-5';
const CODEX = 'codex --model gpt-5';
const FILES = {
  'skein.yaml':
    'checks: [{ command: "true", kind: build }]\nwatch: { tickets: tasks.md, seconds: 1 }\n',
  'tasks.md': '- [ ] Write a note (id: a, claims: a.md)\n',
  'two.md': '- [ ] Write a note (id: a, claims: a.md)\n- [ ] Write another (id: b, claims: b.md)\n',
  'a.md': 'a\n',
};
const ANSWERS_MAX = 30;

/**
 * A machine whose model keeps the agent busy. `onAnswer` gets the number of answers so far, and may
 * replace the next.
 */
async function busyMachine({ files = {}, onAnswer = (_count) => undefined } = {}) {
  const machine = await isolatedMachine({ files: { ...FILES, ...files } });
  const { model } = machine;
  machine.env.SKEIN_MODEL_BASE_URL = `${MODEL_URL}/v1`;
  model.tokens = { input: 40_000, cached: 30_000, output: 30_000 };
  model.latencyMs = 1500;
  model.script = ({ tools }) => {
    const count = model.served.length;
    const step = tools.includes('check')
      ? { write: 'a.md', content: `${count}` }
      : { run: `echo ${count}` };
    return (
      onAnswer(count) ?? (count < ANSWERS_MAX && tools.length > 0 ? step : { say: 'Finished.' })
    );
  };
  return machine;
}

function meter({ model: { served, tokens } }: IsolatedMachine) {
  const costs = served.map((name) => {
    const [input, cached, output] = RATES[name];
    return (
      ((tokens.input - tokens.cached) * input + tokens.cached * cached + tokens.output * output) /
      1e6
    );
  });
  return { usd: costs.reduce((all, cost) => all + cost, 0), answer: Math.max(...costs) };
}

async function skein(machine: IsolatedMachine, args: string[], signal?: AbortSignal) {
  const { code, stdout, stderr } = await machine.run(['skein', ...args], signal);
  return { ...JSON.parse(stdout), code, output: `${stderr}\n${stdout}`.slice(0, 5000) };
}

function expectCounted(machine: IsolatedMachine, { cost, output }) {
  const { usd } = meter(machine);
  expect(
    Math.abs(cost?.spent / 1e6 - usd),
    `the meter shows ${usd}, Skein ${cost?.spent}: ${output}`,
  ).toBeLessThan(usd * 0.02);
}

function expectStoppedAt(machine: IsolatedMachine, limit: number, agents = 1) {
  const { usd, answer } = meter(machine);
  expect(usd).toBeLessThanOrEqual(limit + agents * answer);
  expect(usd).toBeGreaterThan(limit - agents * answer);
}

describe.skipIf(!hasRealAgents)(
  'cost limits (needs root and the agent programs)',
  { timeout: 300_000 },
  () => {
    it('stops two Claude Codes at the default limit', async () => {
      await using machine = await busyMachine();
      machine.model.tokens = { input: 20_000, cached: 0, output: 120_000 };
      const result = await skein(machine, [
        'run',
        'two.md',
        '--agent',
        'claude --model claude-opus-4-5',
        '--max-agents',
        '2',
      ]);
      expectCounted(machine, result);
      expectStoppedAt(machine, 20, 2);
      expect(result.code).toBe(3);
    });

    it.for(
      matrix(
        [
          [CLAUDE, undefined],
          [CODEX, true],
          ['model:openai-compatible/gpt-5', true],
          ['opencode', undefined],
          ['pi --model anthropic/claude-opus-5-5', undefined],
          ['gemini --model gemini-2.5-pro', true],
          ['qwen', true],
          ['copilot', true],
          ['acp:gemini --acp --model gemini-2.5-pro', true],
        ],
        3,
      ),
    )('stops %s within one model response of reaching --max-cost', async ([agent, isEstimate]) => {
      await using machine = await busyMachine();
      const result = await skein(machine, [
        'run',
        'tasks.md',
        '--agent',
        agent,
        '--max-cost',
        '0.7',
      ]);
      expectCounted(machine, result);
      expectStoppedAt(machine, 0.7);
      expect(result.code).toBe(3);
      expect(result.cost.isEstimate).toBe(isEstimate);
    });

    it.skipIf(!isAiderInstalled())(
      'stops aider (needs Python) within one model response of reaching the cost limit',
      async () => {
        await using machine = await busyMachine({
          onAnswer: (count) => ({ write: 'a.py', content: `def broken(${count}\n` }),
        });
        machine.model.tokens = { input: 10_000, cached: 0, output: 30_000 };
        const result = await skein(machine, [
          'run',
          'tasks.md',
          '--agent',
          'aider',
          '--max-cost',
          '0.7',
        ]);
        expectCounted(machine, result);
        expectStoppedAt(machine, 0.7);
      },
    );

    it.for(matrix(['copilot', 'qwen']))(
      'counts the model calls that %s makes to compact its context',
      async (agent) => {
        await using machine = await busyMachine({
          onAnswer: (count) => (count < 5 ? undefined : { say: 'Finished.' }),
        });
        Object.assign(machine.model, {
          latencyMs: 0,
          tokens: { input: 190_000, cached: 150_000, output: 7000 },
        });
        expectCounted(
          machine,
          await skein(machine, ['run', 'tasks.md', '--agent', agent, '--max-attempts', '1']),
        );
        expect(
          (
            await machine.run([
              'grep',
              '-rqE',
              'compaction_complete|chat_compression',
              '--include=*.jsonl',
              machine.home,
            ])
          ).code,
        ).toBe(0);
      },
    );

    it.for(
      matrix(
        [
          [CLAUDE, 'a halt'],
          [CODEX, 'kill -9'],
          [CODEX, 'a halt'],
          [CLAUDE, 'kill -9'],
        ],
        2,
      ),
    )('are enforced for %s across %s and resume', async ([agent, how]) => {
      const stop = new AbortController();
      const onAnswer = (count) =>
        count === 2 && !stop.signal.aborted ? (stop.abort(), { hang: true }) : undefined;
      await using machine = await busyMachine({ onAnswer });
      const halting =
        how === 'a halt' && once(stop.signal, 'abort').then(() => machine.run(['skein', 'halt']));
      await machine.run(
        ['skein', 'run', 'tasks.md', '--agent', agent, '--max-cost', '1.7'],
        halting ? undefined : stop.signal,
        'SIGKILL',
      );
      if (await halting) await machine.run(['skein', 'resume', 'halt/1', '--yes']);
      expectCounted(machine, await skein(machine, ['resume', '1']));
      expectStoppedAt(machine, 1.7);
    });

    it.for([
      [
        'a reproduction',
        ['run', 'tasks.md', '--reproduce', '--check', 'node --test', '--agent', CODEX],
      ],
      ['a review', ['run', 'tasks.md', '--agent', 'script', '--reviewer', CODEX]],
      ['planning', ['plan', '--from', 'a.md', '--out', 'new.md', '--agent', CODEX]],
    ])('stops %s when it reaches --max-cost', async ([, args]) => {
      const settings = `${FILES['skein.yaml']}agents: { script: { command: 'echo b >> a.md', price: 0 } }\n`;
      await using machine = await busyMachine({ files: { 'skein.yaml': settings } });
      expectCounted(machine, await skein(machine, args.concat('--max-cost', '0.7')));
      expectStoppedAt(machine, 0.7);
    });

    it('stops the work on a ticket of skein watch at its cost limit', async () => {
      await using machine = await busyMachine();
      const stop = new AbortController();
      const service = machine.run(
        ['sh', '-c', `exec skein watch --agent '${CODEX}' --max-cost 0.7 > ~/log 2>&1`],
        stop.signal,
      );
      try {
        const log = async () => (await machine.run(['cat', `${machine.home}/log`])).stdout;
        await expect.poll(log, { timeout: 60_000, interval: 500 }).toContain('"state":"not-done"');
      } finally {
        stop.abort();
        await service;
      }
      expectCounted(machine, (await skein(machine, ['status', '1'])).summary);
      expectStoppedAt(machine, 0.7);
    });

    it('knows the price of the default model of Codex', async () => {
      await using machine = await busyMachine({ onAnswer: () => ({ say: 'Finished.' }) });
      await machine.run(['sed', '-i', '/^model = /d', `${machine.home}/.codex/config.toml`]);
      const { cost } = await skein(machine, [
        'run',
        'tasks.md',
        '--agent',
        'codex',
        '--max-attempts',
        '1',
        '--max-cost',
        '5',
      ]);
      expect(cost).toMatchObject({ isEstimate: true, unknownAttempts: 0 });
    });

    it('stops a model that is not listed at the highest prices', async () => {
      await using machine = await busyMachine();
      const { exit, notes } = await skein(machine, ['run', 'tasks.md', '--agent', 'codex']);
      expect(exit.code).toBe(3);
      expect(notes.filter((note) => note.includes('highest prices'))).toHaveLength(1);
      expect(machine.model.served).toHaveLength(1);
    });

    it("counts an unknown model at the preset's token price", async () => {
      const files = {
        'skein.yaml': `${FILES['skein.yaml']}agents: { own: { preset: codex, price: { input: 1, output: 2 } } }\n`,
      };
      await using machine = await busyMachine({ files, onAnswer: () => ({ say: 'Finished.' }) });
      const { cost } = await skein(machine, [
        'run',
        'tasks.md',
        '--agent',
        'own',
        '--max-attempts',
        '1',
        '--max-cost',
        '5',
      ]);
      expect(cost.spent).toBe(100_000);
    });

    it("charges an agent's configured price per attempt, and warns if its token usage costs far more", async () => {
      const files = {
        'skein.yaml': `${FILES['skein.yaml']}agents: { flat: { preset: codex, args: [-m, gpt-5], price: 0.05 } }\n`,
      };
      await using machine = await busyMachine({ files, onAnswer: () => ({ say: 'Finished.' }) });
      const { cost, notes } = await skein(machine, [
        'run',
        'tasks.md',
        '--agent',
        'flat',
        '--max-attempts',
        '1',
      ]);
      expect(cost.spent).toBe(50_000);
      expect(notes.join('\n')).toMatch(/only between attempts[^]*far too low.*about \$0\.32/);
    });
  },
);

const hasOpenCode = areAgentsInstalled(['opencode']) && process.getuid?.() === 0;

it.skipIf(!hasOpenCode).for([
  ['opencode', undefined],
  ['opencode', '{"task":"allow","*":"allow","webfetch":"deny"}'],
  ['acp:opencode acp', undefined],
])(
  '%s is offered no sub-agents, with the permissions %s (needs root and OpenCode)',
  { timeout: 180_000 },
  async ([agent, permissions]) => {
    await using machine = await isolatedMachine({ files: FILES });
    if (permissions !== undefined) machine.env.OPENCODE_PERMISSION = permissions;
    const { output } = await skein(machine, [
      'run',
      'tasks.md',
      '--agent',
      agent,
      '--max-attempts',
      '1',
    ]);

    const tools = machine.model.requests.flatMap((request) => request.tools);
    expect(tools, output).toContain('read');
    expect(tools).not.toContain('task');
    expect(tools.includes('webfetch')).toBe(permissions === undefined);
  },
);
