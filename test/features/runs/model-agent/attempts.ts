/**
 * Attempts of a model, one after another, in a process of their own that is started as an agent is:
 * without the export condition `source`, which packages of others know too. Waits take no time: the
 * clock of an attempt moves by what it wanted to wait.
 */
import { spawnSync } from 'node:child_process';
import {
  type ConversationLimits,
  runConversation,
  type ConversationOutcome,
  type ModelAgentEvent,
} from '../../../../src/features/runs/agents/io/model/conversation.ts';
import { connectModel } from '../../../../src/features/runs/agents/io/model/provider.ts';
import { createModelTools } from '../../../../src/features/runs/agents/io/model/tools.ts';

export interface AttemptOptions {
  readonly url: string;
  readonly root: string;
  readonly key: string;
  readonly checks: readonly string[];
  readonly provider: string;
  readonly bounds: Partial<ConversationLimits>;
}

export interface AttemptResult extends ConversationOutcome {
  readonly said: readonly ModelAgentEvent[];
  readonly waits: readonly number[];
}

async function attempt({
  url,
  root,
  key,
  checks,
  provider,
  bounds,
}: AttemptOptions): Promise<AttemptResult> {
  const limits = { stepsMax: 9, tokensMax: 1e6, price: null };
  const ask = await connectModel(
    { provider, name: 'test', keyFrom: 'KEY', baseUrl: url, ...limits },
    key,
    root,
  );
  const said: ModelAgentEvent[] = [];
  const waits: number[] = [];
  let now = 0;
  const runCommand = async ({ command }) => {
    const { status, stdout } = spawnSync('sh', ['-c', command], { cwd: root, encoding: 'utf8' });
    return { ok: status === 0, text: stdout };
  };
  const ended = await runConversation(
    'Correct the typo in sum.js',
    { ...limits, budget: null, idleMs: 5000, deadline: 600_000, ...bounds },
    {
      ask,
      tools: createModelTools({
        root,
        checks: checks.map((command) => ({ command, directory: '' })),
        env: {},
        runCommand,
      }),
      say: (line) => void said.push(line),
      now: () => now,
      wait: async (ms) => {
        waits.push(ms);
        now += ms;
      },
      random: () => 0.5,
    },
  );
  return { ...ended, said, waits };
}

process.on('message', (wanted) => {
  void attempt(wanted as AttemptOptions).then(
    (attempted) => process.send!(attempted),
    (error: unknown) => process.send!({ ok: false, why: String(error), said: [], waits: [] }),
  );
});
