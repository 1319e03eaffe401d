import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import * as sdk from '@openai/agents';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { chatAgent, durableRun, shared } from 'skein/openai-agents';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { opened } from '../running-fleets.ts';
import { modelServer, shop } from './model-server.ts';
import { openaiRunner, QUICK } from './sdks.ts';

const POLLING = { timeout: 60_000, interval: 10 };

const { Agent, ToolGuardrailFunctionOutputFactory: Verdict } = sdk;
const Ask = defineContract('ask', Type.String(), { result: Type.Any() });
const retry = { backoff: { initialMs: 1, maxMs: 2 }, budget: { tokens: 1e6 } };

const open = (handler, options) =>
  opened(
    fleet({
      name: 'shop',
      agents: [agent('support', { offers: [Ask], ...retry }, handler)],
      ...options,
    }),
  );
/** Runs the handler twice, so that the result is that of a replay. */
const replayed = (handler) =>
  open(async (prompt, ctx) => {
    const result = await handler(prompt, ctx);
    await ctx.step('after', () => {});
    if (ctx.attempt === 1) throw new Error('fails after the run');
    return result;
  });
const spent = async (app) => (await app.status()).agents[0].budget.total;
const tool = (name, execute, more) =>
  sdk.tool({
    name,
    description: name,
    parameters: z.object({ order: z.string() }),
    execute,
    ...more,
  });
const support = (more) => new Agent({ name: 'support', model: 'small', ...more });
const refunding = (more, ofAgent) =>
  support({ tools: [tool('refund', ({ order }) => `refunded ${order}`, more)], ...ofAgent });
const approve = async (app) => {
  await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
  await app.approve((await app.approvals())[0].id, { by: 'ann' });
};
const caught = (promise) => promise.catch((error) => error);

/**
 * A server for the Responses API. `script(body, number)` returns fields of the response, or an HTTP
 * status.
 */
async function responsesServer(script) {
  const requests = [];
  const reply = async (request, out) => {
    const body = await json(request);
    const fields = script(body, requests.push(body));
    const type =
      body.stream && typeof fields !== 'number' ? 'text/event-stream' : 'application/json';
    out.writeHead(typeof fields === 'number' ? fields : 200, {
      'content-type': type,
      'x-request-id': `req_${requests.length}`,
    });
    if (typeof fields === 'number') return out.end('{"error":{"message":"no"}}');
    const output = [
      {
        type: 'message',
        role: 'assistant',
        status: 'completed',
        content: [{ type: 'output_text', text: 'Yes.' }],
      },
    ];
    const usage = { input_tokens: 1000, output_tokens: 100, total_tokens: 1100 };
    const response = {
      id: `r${requests.length}`,
      status: 'completed',
      instructions: body.instructions,
      output,
      usage,
      ...fields,
    };
    return out.end(
      body.stream
        ? `data: ${JSON.stringify({ type: `response.${response.status}`, response })}\n\n`
        : JSON.stringify(response),
    );
  };
  const server = createServer((request, out) => void reply(request, out));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const modelProvider = new sdk.OpenAIProvider({
    baseURL: `http://127.0.0.1:${server.address().port}/v1`,
    apiKey: 'none',
  });
  return { requests, runner: { modelProvider } };
}

describe('guardrails', () => {
  const trips = (ask) => [
    {
      name: 'judge',
      execute: async () => (await ask(), { tripwireTriggered: true, outputInfo: 'why' }),
    },
  ];
  const throws = (ask) => [
    { name: 'judge', run: async () => (await ask(), Verdict.throwException('why')) },
  ];
  const KINDS = [
    ['InputGuardrailTripwireTriggered', (ask) => refunding({}, { inputGuardrails: trips(ask) })],
    ['OutputGuardrailTripwireTriggered', (ask) => refunding({}, { outputGuardrails: trips(ask) })],
    ['ToolInputGuardrailTripwireTriggered', (ask) => refunding({ inputGuardrails: throws(ask) })],
    ['ToolOutputGuardrailTripwireTriggered', (ask) => refunding({ outputGuardrails: throws(ask) })],
  ];

  it.each(KINDS)(
    "%s is replayed without running the guardrail again, and the guardrail's model calls are charged once",
    async (name, make) => {
      const { url, requests } = await modelServer();
      const runner = openaiRunner(url);
      let asked = 0;
      const ask = () => ((asked += 1), new sdk.Runner(runner).run(support(), 'Is it safe?'));
      const app = await replayed(async (prompt, ctx) => {
        const error = await caught(durableRun(ctx, make(ask), prompt, { runner }));
        return [
          (error.error ?? error) instanceof Reflect.get(sdk, name),
          (error.error ?? error).result.output.outputInfo,
        ];
      });
      expect(await app.call(Ask, 'refund A')).toEqual([true, 'why']);
      expect(asked).toBe(1);
      expect((await spent(app)).tokens).toBe(120 * requests.length);
    },
  );

  it.each(KINDS)('%s fails the message without a retry', async (_, make) => {
    const { url } = await modelServer();
    let runs = 0;
    const app = await open(
      (prompt, ctx) => (
        (runs += 1),
        durableRun(
          ctx,
          make(() => {}),
          prompt,
          { runner: openaiRunner(url) },
        )
      ),
    );
    await expect(app.call(Ask, 'refund A')).rejects.toThrow('guardrail triggered');
    expect(runs).toBe(1);
  });

  it.each(['inputGuardrails', 'outputGuardrails'])(
    '%s withdraw the answer from the stream and the session',
    async (key) => {
      const { url, requests } = await modelServer(() => ({ text: 'The PIN is 7391.' }));
      const session = new sdk.MemorySession();
      const app = await replayed(async (prompt, ctx) => {
        const runner = {
          ...openaiRunner(url),
          [key]: trips(() => expect.poll(() => requests.length, POLLING).toBe(1)),
        };
        await caught(durableRun(ctx, support(), prompt, { runner, session }));
        await ctx.write('Sorry.');
      });
      const { id } = await app.send(Ask, 'hello');
      expect(await app.stream(id).text()).toBe('Sorry.');
      expect(JSON.stringify(await session.getItems())).not.toContain('7391');
    },
  );

  it.each([
    [
      { outputGuardrails: [{ name: 'pins', run: async () => Verdict.rejectContent('withheld') }] },
      {},
      ['withheld'],
    ],
    [
      { outputGuardrails: [{ name: 'pins', run: async () => Verdict.allow() }] },
      {},
      ['refunded A'],
    ],
    [
      { inputGuardrails: [{ name: 'pins', run: async () => Verdict.rejectContent('no') }] },
      {},
      ['no'],
    ],
    [{ outputGuardrails: throws(() => {}) }, {}, []],
    [{}, { toolUseBehavior: 'stop_on_first_tool', outputGuardrails: trips(() => {}) }, []],
  ])(
    'the stream gets only the tool output that its guardrail has allowed (%#)',
    async (ofTool, ofAgent, outputs) => {
      const { url } = await modelServer();
      const app = await open(async (prompt, ctx) => {
        await caught(
          durableRun(ctx, refunding(ofTool, ofAgent), prompt, { runner: openaiRunner(url) }),
        );
      });
      const { id } = await app.send(Ask, 'refund A');
      const events = await Array.fromAsync(app.stream(id));
      expect(events.flatMap(({ data }) => data?.output ?? [])).toEqual(outputs);
    },
  );

  it('may use ctx, even if they catch every error', async () => {
    const { url } = await modelServer();
    let asked = 0;
    const app = await replayed(async (prompt, ctx) => {
      const execute = async () => {
        try {
          return { tripwireTriggered: await ctx.step('judge', () => ++asked > 0) };
        } catch {
          return { tripwireTriggered: false };
        }
      };
      const guarded = support({ outputGuardrails: [{ name: 'judge', execute }] });
      return (await caught(durableRun(ctx, guarded, prompt, { runner: openaiRunner(url) }))).name;
    });
    expect(await app.call(Ask, 'hello')).toBe('OutputGuardrailTripwireTriggered');
    expect(asked).toBe(1);
  });
});

describe('a replay', () => {
  it("returns the application's own Agent objects, and restores what a handoff and a hook wrote to the run context", async () => {
    const { url } = await modelServer((body, number) =>
      number === 1 ? { calls: [['transfer_to_support', {}]] } : shop(body),
    );
    let counter = 0;
    const app = await replayed(async (prompt, ctx) => {
      const [billing, context, runner] = [refunding(), {}, openaiRunner(url)];
      billing.on('agent_end', (run) => (run.context.ended = ++counter));
      const onHandoff = (run) => (run.context.ticket = ++counter);
      const triage = support({ name: 'triage', handoffs: [sdk.handoff(billing, { onHandoff })] });
      const first = await durableRun(ctx, triage, prompt, { runner, context });
      const second = await durableRun(ctx, first.lastAgent, 'refund B', { runner });
      return [
        first.lastAgent === billing,
        first.newItems[0].agent === triage,
        second.finalOutput,
        context.ticket,
        context.ended,
      ];
    });
    expect(await app.call(Ask, 'hello')).toEqual([true, true, 'The tool said: refunded B', 1, 2]);
  });

  it.each(['handler', 'process'])(
    'leaves each item once in a session that lives in the %s',
    async (place) => {
      const { url, requests } = await modelServer();
      const outer = new sdk.MemorySession();
      const app = await open(async (prompt, ctx) => {
        const options = {
          runner: openaiRunner(url),
          session: place === 'handler' ? new sdk.MemorySession() : outer,
        };
        await durableRun(ctx, refunding(), prompt, options);
        if (ctx.attempt === 1) throw new Error('fails between the runs');
        await durableRun(ctx, refunding(), 'thanks', options);
        return (await options.session.getItems()).length;
      });
      expect(await app.call(Ask, 'refund A')).toBe(6);
      expect(requests.map(({ messages }) => messages.length)).toEqual([1, 3, 5]);
    },
  );

  it.each(['the same object', 'a new id', 'a new object', 'a shared one'])(
    'leaves an emptied session empty: %s',
    async (kind) => {
      const { url } = await modelServer();
      const make = (sessionId) => new sdk.MemorySession({ sessionId });
      let session = make('ann');
      const app = await open(async (prompt, ctx) => {
        await durableRun(ctx, support(), prompt, { runner: openaiRunner(url), session });
        if (ctx.attempt > 1) return await session.getItems();
        await session.clearSession();
        if (kind === 'a new id') session.sessionId = 'other';
        session = { 'a new object': make('ann'), 'a shared one': shared(make()) }[kind] ?? session;
        throw new Error('fails after the erasure');
      });
      const outcome = await app.call(Ask, 'hello').catch(({ message }) => message);
      expect(outcome).toEqual(
        kind === 'a new object' ? expect.stringContaining('a replay got a new MemorySession') : [],
      );
      expect(await session.getItems()).toEqual([]);
    },
  );

  it('yields the events of a streamed run, across an approval', async () => {
    const { url, requests } = await modelServer();
    const app = await replayed(async (prompt, ctx) => {
      const result = await durableRun(ctx, refunding({ needsApproval: true }), prompt, {
        runner: openaiRunner(url),
        stream: true,
      });
      const { finalOutput } = result;
      const events = await Array.fromAsync(result);
      const text = events
        .flatMap(({ data }) => (data?.type === 'output_text_delta' ? data.delta : []))
        .join('');
      return [finalOutput, text, events.flatMap(({ name }) => name ?? [])];
    });
    const { id } = await app.send(Ask, 'refund A');
    await approve(app);
    const [answer, names] = [
      'The tool said: refunded A',
      ['tool_called', 'tool_approval_requested', 'tool_output', 'message_output_created'],
    ];
    expect(await app.result(id)).toEqual([answer, answer, names]);
    expect(requests.length).toBe(2);
  });

  it('continues a message whose guardrails an earlier release did not store', async () => {
    const { url, requests } = await modelServer();
    const passes = {
      inputGuardrails: [{ name: 'judge', execute: async () => ({ tripwireTriggered: false }) }],
    };
    const app = await replayed(async (prompt, ctx) => {
      const own = ctx.attempt === 1 ? { ...ctx, patched: () => false } : ctx;
      return (
        await durableRun(own, refunding({}, passes), prompt, {
          runner: openaiRunner(url),
          stream: true,
        })
      ).finalOutput;
    });
    expect(await app.call(Ask, 'refund A')).toBe('The tool said: refunded A');
    expect(requests.length).toBe(2);
  });

  it("has the response's id, request id and provider data", async () => {
    const { runner, requests } = await responsesServer(() => ({}));
    const app = await replayed(async (prompt, ctx) => {
      const { rawResponses } = await durableRun(
        ctx,
        support({ instructions: 'Be brief.' }),
        prompt,
        {
          runner,
          previousResponseId: 'r0',
        },
      );
      return rawResponses.map(({ responseId, requestId, providerData }) => [
        responseId,
        requestId,
        providerData.instructions,
      ]);
    });
    expect(await app.call(Ask, 'hello')).toEqual([['r1', 'req_1', 'Be brief.']]);
    expect(requests).toMatchObject([{ previous_response_id: 'r0' }]);
  });

  it('fails if the conversation has changed', async () => {
    const { runner } = await responsesServer(() => ({}));
    const app = await replayed((prompt, ctx) =>
      durableRun(ctx, support(), prompt, { runner, conversationId: `c${ctx.attempt}` }),
    );
    await expect(app.call(Ask, 'hello')).rejects.toThrow('create the conversation in ctx.step');
  });

  it('reproduces the unknown outcome of a tool that exceeded its own timeoutMs', async () => {
    const { url } = await modelServer();
    const slow = support({
      tools: [tool('refund', () => new Promise(() => {}), { timeoutMs: 1 })],
    });
    const app = await replayed(
      async (prompt, ctx) =>
        (await durableRun(ctx, slow, prompt, { runner: openaiRunner(url) })).finalOutput,
    );
    expect(await app.call(Ask, 'refund A')).toContain('is unknown (it timed out)');
  });
});

describe('a run context that holds a cache which two messages use', () => {
  it.each([false, true])(
    'fails the message when the other one writes to the cache, unless it is marked with shared() (shared: %s)',
    async (isShared) => {
      const { url } = await modelServer();
      const cache = isShared ? shared(new Map()) : new Map();
      const [hasBegun, hasWritten] = [Promise.withResolvers(), Promise.withResolvers()];
      const waits = support({
        tools: [tool('refund', () => (hasBegun.resolve(), hasWritten.promise))],
      });
      const writes = support({
        instructions: () => (cache.set('bob', 'secret'), hasWritten.resolve('done'), 'Be brief.'),
      });
      const run = (one) =>
        open(
          async (prompt, ctx) =>
            (await durableRun(ctx, one, prompt, { runner: openaiRunner(url), context: { cache } }))
              .finalOutput,
        );
      const [ann, bob] = [await run(waits), await run(writes)];
      const outcome = ann.call(Ask, 'refund A').catch((error) => error.message);
      await hasBegun.promise;
      await bob.call(Ask, 'hello');
      expect(await outcome).toContain(
        isShared ? 'The tool said: done' : 'another message holds context.cache too',
      );
      expect([...cache.keys()]).toEqual(['bob']);
    },
  );
});

describe('a local shell tool', () => {
  const call = {
    type: 'shell_call',
    id: 's1',
    call_id: 'c1',
    status: 'completed',
    action: { commands: ['date'] },
  };
  const FORBID =
    'forbid (principal, action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "shell" };';

  it.each([
    ['runs once', {}, 'noon'],
    ['waits for approval', { needsApproval: true }, 'noon'],
    ['asks onApproval once', { needsApproval: true, approves: true }, 'noon'],
    ['obeys onApproval', { needsApproval: true, approves: false }, 'not today'],
    [
      'obeys the policy',
      { needsApproval: true, approves: true, isForbidden: true },
      'forbidden by',
    ],
  ])('%s', async (_, { needsApproval, approves, isForbidden }, expected) => {
    const { runner, requests } = await responsesServer((__, number) =>
      number === 1 ? { output: [call] } : {},
    );
    const run = vi.fn(async () => ({
      output: [{ stdout: 'noon', stderr: '', outcome: { type: 'exit', exitCode: 0 } }],
    }));
    const onApproval = vi.fn(async () => ({ approve: approves, reason: 'not today' }));
    const tools = [
      sdk.shellTool({
        shell: { run },
        needsApproval,
        ...(approves !== undefined && { onApproval }),
      }),
    ];
    const handler = async (prompt, ctx) => {
      const { finalOutput } = await durableRun(ctx, support({ tools }), prompt, { runner });
      await ctx.step('after', () => {});
      if (ctx.attempt === 1) throw new Error('fails after the run');
      return finalOutput;
    };
    const app = await open(handler, isForbidden && { policy: FORBID });
    const result = app.call(Ask, 'What time is it?');
    if (needsApproval && approves === undefined) await approve(app);
    expect(await result).toBe('Yes.');
    expect(requests.length).toBe(2);
    expect(JSON.stringify(requests[1].input.at(-1))).toContain(expected);
    expect(run.mock.calls.length).toEqual(Number(expected === 'noon'));
    expect(onApproval.mock.calls.length).toEqual(Number(approves !== undefined));
  });
});

describe('a streamed run', () => {
  it('passes events to onEvent while it waits for an approval, and the same ones on a replay', async () => {
    const { url } = await modelServer();
    const [names, assistant] = [[], refunding({ needsApproval: true })];
    const app = await replayed(async (prompt, ctx) => {
      names.length = 0;
      const onEvent = ({ name, item }) => item?.agent === assistant && names.push(name);
      await durableRun(ctx, assistant, prompt, {
        runner: openaiRunner(url),
        stream: true,
        onEvent,
      });
    });
    const { id } = await app.send(Ask, 'refund A');
    await expect.poll(() => names, POLLING).toEqual(['tool_called', 'tool_approval_requested']);
    await approve(app);
    await app.result(id);
    expect(names).toEqual([
      'tool_called',
      'tool_approval_requested',
      'tool_output',
      'message_output_created',
    ]);
  });

  it.each([true, false])(
    'passes onEvent only an answer that its guardrail allows (trips: %s)',
    async (tripwireTriggered) => {
      const { url } = await modelServer();
      const guarded = support({
        outputGuardrails: [{ name: 'judge', execute: async () => ({ tripwireTriggered }) }],
      });
      const app = await open(async (prompt, ctx) => {
        let text = '';
        const onEvent = ({ data }) =>
          (text += data?.type === 'output_text_delta' ? data.delta : '');
        await caught(
          durableRun(ctx, guarded, prompt, { runner: openaiRunner(url), stream: true, onEvent }),
        );
        return text;
      });
      expect(await app.call(Ask, 'hello')).toBe(tripwireTriggered ? '' : 'You said: hello');
    },
  );

  it('resolves `completed` only after a Node stream reader has received all of its text', async () => {
    const { url } = await modelServer();
    const app = await replayed(async (prompt, ctx) => {
      const result = await durableRun(ctx, support(), prompt, {
        runner: openaiRunner(url),
        stream: true,
      });
      let text = '';
      result
        .toTextStream({ compatibleWithNodeStreams: true })
        .on('data', (chunk) => (text += chunk));
      await result.completed;
      return text;
    });
    expect(await app.call(Ask, 'hello')).toBe('You said: hello');
  });
});

describe('a sub-agent', () => {
  const delegating = (body, number) =>
    number === 1 ? { calls: [['clerk', { input: 'refund A', order: 'A' }]] } : shop(body);

  it('from asTool runs as steps, and passes the policy', async () => {
    const { url, requests } = await modelServer(delegating);
    const outer = support({ tools: [refunding().asTool({ toolName: 'clerk' })] });
    const policy =
      '@approval("ask") forbid (principal, action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "refund" };';
    const app = await open(
      async (prompt, ctx) =>
        (await durableRun(ctx, outer, prompt, { runner: openaiRunner(url) })).finalOutput,
      { policy },
    );
    const { id } = await app.send(Ask, 'go');
    await approve(app);
    const answer = 'The tool said: The tool said: refunded A';
    expect(await app.result(id)).toEqual(answer);
    expect(await app.stream(id).text()).toEqual(answer);
    expect(requests.length).toBe(4);
    expect((await spent(app)).tokens).toBe(480);
  });

  it.each([[{}], [{ clerk: false }]])(
    'that a tool runs is charged once (toolSteps: %j)',
    async (toolSteps) => {
      const { url, requests } = await modelServer(delegating);
      const runner = openaiRunner(url);
      const inner = support({ model: await runner.modelProvider.getModel('small') });
      const clerk = tool('clerk', async () =>
        (
          await Array.fromAsync((await sdk.run(inner, 'hello', { stream: true })).toTextStream())
        ).join(''),
      );
      const app = await replayed(
        async (prompt, ctx) =>
          (await durableRun(ctx, support({ tools: [clerk] }), prompt, { runner, toolSteps }))
            .finalOutput,
      );
      expect(await app.call(Ask, 'go')).toBe('The tool said: You said: hello');
      expect(requests.length).toBe(3);
      expect((await spent(app)).tokens).toBe(360);
    },
  );

  const RESUMED = [
    { model: 'name', isSaved: true, toolSteps: { clerk: false } },
    { model: 'object', isSaved: true, toolSteps: { clerk: false } },
    { model: 'object', isSaved: false, toolSteps: { clerk: false } },
    { model: 'object', isSaved: true, toolSteps: {} },
  ];
  it.each(RESUMED)(
    'that a tool resumes from a RunState is charged once (%j)',
    async ({ model, isSaved, toolSteps }) => {
      const calls = [
        ['clerk', { order: 'A' }],
        ['transfer_to_support', {}],
        ['refund', { order: 'A' }],
      ];
      const { url, requests } = await modelServer((body, number) =>
        number <= 3 ? { calls: [calls[number - 1]] } : shop(body),
      );
      const runner = openaiRunner(url);
      const inner = refunding(
        { needsApproval: true },
        model === 'object' && { model: await runner.modelProvider.getModel('small') },
      );
      const triage = support({ name: 'triage', handoffs: [inner] });
      const clerk = tool('clerk', async () => {
        const first = await new sdk.Runner(runner).run(triage, 'refund A');
        const state = isSaved
          ? await sdk.RunState.fromString(triage, first.state.toString())
          : first.state;
        state.approve(state.getInterruptions()[0]);
        return (await new sdk.Runner(runner).run(triage, state)).finalOutput;
      });
      const app = await replayed(
        async (prompt, ctx) =>
          (await durableRun(ctx, support({ tools: [clerk] }), prompt, { runner, toolSteps }))
            .finalOutput,
      );
      const answer = 'The tool said: The tool said: refunded A';
      expect(await app.call(Ask, 'go')).toEqual(answer);
      expect(requests.length).toBe(5);
      expect((await spent(app)).tokens).toBe(600);
    },
  );

  it('is charged in a message that began under an earlier release', async () => {
    const { url, requests } = await modelServer(delegating);
    const runner = openaiRunner(url);
    const outer = support({
      tools: [
        tool('clerk', async () => (await new sdk.Runner(runner).run(support(), 'hi')).finalOutput),
      ],
    });
    const app = await open(async (prompt, ctx) => {
      await durableRun({ ...ctx, patched: () => false }, outer, prompt, {
        runner,
        toolSteps: { clerk: false },
      });
    });
    await app.call(Ask, 'go');
    expect(requests.length).toBeGreaterThan(2);
    expect((await spent(app)).tokens).toBe(120 * requests.length);
  });

  it('is not charged twice if the tool that runs it also reports its usage', async () => {
    const { url } = await modelServer(delegating);
    const runner = openaiRunner(url);
    const app = await open(async (prompt, ctx) => {
      const clerk = tool('clerk', async () => {
        const { state } = await new sdk.Runner(runner).run(support(), 'hello');
        ctx.spend({ tokens: state.usage.totalTokens + 5 });
      });
      await durableRun(ctx, support({ tools: [clerk] }), prompt, { runner });
    });
    await app.call(Ask, 'go');
    expect((await spent(app)).tokens).toBe(365);
  });

  it('that a tool runs is refused before any call if its model is frozen, and so cannot be counted', async () => {
    const { url, requests } = await modelServer(delegating);
    const runner = openaiRunner(url);
    const inner = support({
      model: Object.freeze(await openaiRunner(url).modelProvider.getModel('small')),
    });
    const clerk = tool('clerk', () => sdk.run(inner, 'hello'));
    const app = await open((prompt, ctx) =>
      durableRun(ctx, support({ tools: [clerk] }), prompt, { runner }),
    );
    await expect(app.call(Ask, 'go')).rejects.toThrow('its model is frozen');
    expect(requests).toHaveLength(1);
  });

  it('that is started with durableRun inside a tool fails unless toolSteps is false for that tool', async () => {
    const { url } = await modelServer(delegating);
    const app = await open((prompt, ctx) => {
      const clerk = tool('clerk', () => durableRun(ctx, support(), 'hello'));
      return durableRun(ctx, support({ tools: [clerk] }), prompt, { runner: openaiRunner(url) });
    });
    await expect(app.call(Ask, 'go')).rejects.toThrow('pass toolSteps: { clerk: false }');
  });
});

describe('a model call', () => {
  it.each([undefined, true, false])(
    'that ends at its token limit is requested and charged once (stream: %s)',
    async (stream) => {
      const { runner, requests } = await responsesServer(() => ({ status: 'incomplete' }));
      const app = await replayed(
        async (prompt, ctx) =>
          (await caught(durableRun(ctx, support(), prompt, { runner, stream }))) instanceof
          sdk.ModelBehaviorError,
      );
      expect(await app.call(Ask, 'think')).toBe(true);
      expect(requests.length).toBe(1);
      expect((await spent(app)).tokens).toBe(1100);
    },
  );

  it('is retried if its response reports an outage', async () => {
    const failed = { status: 'failed', error: { code: 'server_error' } };
    const { runner } = await responsesServer((_, number) => (number === 1 ? failed : {}));
    const app = await open(
      async (prompt, ctx) =>
        (await durableRun(ctx, support(), prompt, { runner, modelStep: QUICK })).finalOutput,
    );
    expect(await app.call(Ask, 'hello')).toBe('Yes.');
    expect((await spent(app)).tokens).toBe(2200);
  });

  it.each([undefined, true])(
    'is retried only by Skein, and keeps its error class (stream: %s)',
    async (stream) => {
      const { runner, requests } = await responsesServer(() => 429);
      const retrying = support({ modelSettings: { retry: { maxRetries: 3, policy: () => true } } });
      const options = { runner, stream, modelStep: { ...QUICK, maxAttempts: 2 } };
      const app = await open(
        async (prompt, ctx) =>
          (await caught(durableRun(ctx, retrying, prompt, options))).constructor.name,
      );
      expect(await app.call(Ask, 'hello')).toBe('RateLimitError');
      expect(requests.length).toBe(2);
    },
  );

  it("is priced by the default model's name, with cache writes", async () => {
    const usage = {
      input_tokens: 1000,
      output_tokens: 0,
      total_tokens: 1000,
      input_tokens_details: { cached_tokens: 100, cache_write_tokens: 800 },
    };
    const { runner } = await responsesServer(() => ({ usage }));
    const prices = {
      [sdk.getDefaultModel()]: {
        inputPerMillion: 3,
        outputPerMillion: 15,
        cacheReadPerMillion: 1,
        cacheWritePerMillion: 5,
      },
    };
    const options = { runner, price: (model) => prices[model] };
    const app = await open(
      async (prompt, ctx) =>
        (await durableRun(ctx, new Agent({ name: 'plain' }), prompt, options)).finalOutput,
    );
    await app.call(Ask, 'hello');
    expect((await spent(app)).usd).toBeCloseTo(0.0044, 8);
  });
});

it('refuses an unknown tool in toolSteps before any call', async () => {
  const { url, requests } = await modelServer();
  const app = await open((prompt, ctx) =>
    durableRun(ctx, refunding(), prompt, {
      runner: openaiRunner(url),
      toolSteps: { refnud: false },
    }),
  );
  await expect(app.call(Ask, 'refund A')).rejects.toThrow(
    'the unknown tool refnud; the tools are: refund',
  );
  expect(requests).toEqual([]);
});

it('refuses a session that all chats of an agent would share', () => {
  expect(() => chatAgent('support', support(), { session: new sdk.MemorySession() })).toThrow(
    'session',
  );
});
