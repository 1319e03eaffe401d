/**
 * `run.ts plain|skein HOME TURNS [KILL_AT]`: one run of a `ToolLoopAgent` whose model answers at
 * once, with or without Skein. It prints its CPU time and its calls, or kills itself in the model
 * call after `KILL_AT` turns.
 */
import { isStepCount, jsonSchema, tool, ToolLoopAgent, type wrapLanguageModel } from 'ai';

const [kind, home = '', turns, killAt] = process.argv.slice(2);
const calls = { model: 0, tool: 0 };

const model: ReturnType<typeof wrapLanguageModel> = {
  specificationVersion: 'v4',
  provider: 'bench',
  modelId: 'bench',
  supportedUrls: {},
  doStream: () => Promise.reject(new Error('the benchmark does not stream')),
  async doGenerate({ prompt }) {
    const turn = (prompt.length - 1) / 2;
    if (turn === Number(killAt)) process.kill(process.pid, 'SIGKILL');
    calls.model += 1;
    const isDone = turn === Number(turns);
    const call = {
      type: 'tool-call',
      toolCallId: crypto.randomUUID(),
      toolName: 'lookUp',
      input: JSON.stringify({ page: turn }),
    } as const;
    return {
      content: [isDone ? { type: 'text', text: 'Done.' } : call],
      finishReason: { unified: isDone ? 'stop' : 'tool-calls', raw: undefined },
      usage: {
        inputTokens: { total: 100, noCache: 100, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: 20, text: 20, reasoning: 0 },
      },
      warnings: [],
    };
  },
};
const lookUp = tool({
  inputSchema: jsonSchema<{ page: number }>({
    type: 'object',
    properties: { page: { type: 'number' } },
  }),
  execute: ({ page }) => ((calls.tool += 1), { page, text: 'word '.repeat(40) }),
});
const settings = { model, tools: { lookUp }, stopWhen: isStepCount(Number(turns) + 1) };
const answer = async (given: typeof settings): Promise<string> =>
  (await new ToolLoopAgent(given).generate({ prompt: 'Read it all.' })).text;

async function measure(run: () => Promise<unknown>): Promise<void> {
  const before = process.cpuUsage();
  const text = await run();
  const { user, system } = process.cpuUsage(before);
  if (text !== 'Done.') throw new Error(`the run has not finished: ${JSON.stringify(text)}`);
  console.log(JSON.stringify({ cpuMs: (user + system) / 1000, calls: calls.model + calls.tool }));
}

if (kind === 'plain') {
  await measure(() => answer(settings));
} else {
  const [{ durable }, { agent, defineContract, fleet, Type }] = await Promise.all([
    import('skein/ai-sdk'),
    import('skein/fleet'),
  ]);
  const Read = defineContract('read', Type.Null(), { result: Type.String() });
  const reader = agent('reader', { offers: [Read] }, (_, ctx) => answer(durable(ctx, settings)));
  const app = await fleet({ name: 'bench', agents: [reader] }).open({ home });
  await measure(async () => await app.result((await app.send(Read, null, { id: 'one' })).id));
  await app.close();
}
