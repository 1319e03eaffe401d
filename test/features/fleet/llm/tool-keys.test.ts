// The keys that tools send to a service. A new store stands for a restored one: the work arrives
// again, and the model is asked again.
import * as openai from '@openai/agents';
import * as ai from 'ai';
import { currentStep, durable } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { durableRun } from 'skein/openai-agents';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { opened } from '../running-fleets.ts';
import { modelServer } from './model-server.ts';
import { aiModel, openaiRunner, QUICK, SDKS } from './sdks.ts';

const Ask = defineContract('ask', Type.String(), { stableKeys: true, result: Type.Unknown() });
const Pay = defineContract('pay', Type.String(), { result: Type.Unknown() });
const Paid = defineContract('paid', Type.String());
const Order = z.object({ order: z.string() });
const STREAMING = {
  name: 'streamText',
  ask(ctx, url, given, prompt, options) {
    const tools = Object.fromEntries(
      Object.entries(given).map(([name, tool]) => [name, { inputSchema: Order, ...tool }]),
    );
    return ai.streamText(
      durable(ctx, { model: aiModel(url), tools, prompt, stopWhen: ai.isStepCount(9) }, options),
    ).text;
  },
};

/** The prompt lists the calls of each response. */
const script = (...responses) => JSON.stringify(responses);
const refunds = (...orders) => orders.map((order) => ['refund', { order }]);
function obey({ messages }) {
  const responses = JSON.parse(messages.find(({ role }) => role === 'user').content);
  const calls = responses[messages.filter(({ role }) => role === 'assistant').length];
  return calls === undefined ? { text: 'Done.' } : { calls };
}

/**
 * Returns the distinct pairs of an effect and its key. The handler fails once at its end, so it is
 * also replayed.
 */
async function effects(handler, count, { approvals = 0 } = {}) {
  const { url } = await modelServer(obey);
  const sent = new Set();
  const note = (effect, key = currentStep().idempotencyKey) => (
    sent.add(`${effect}: ${key}`),
    'done'
  );
  const refund = { execute: ({ order }) => note(order), errorFunction: null };
  const desk = agent('desk', { offers: [Ask], outputs: [Paid], ...QUICK }, async (_, ctx) => {
    await handler({ ctx, url, note, refund });
    if (ctx.attempt === 1) throw new Error('fails after the answer');
  });
  const bank = agent('bank', { offers: [Pay], inputs: [Paid] }, (effect, ctx) =>
    note(effect, ctx.idempotencyKey),
  );
  const app = await opened(fleet({ name: 'shop', agents: [desk, bank] }));
  const message = await app.send(Ask, '', { id: 'claim-1' });
  for (let left = approvals; left > 0; left--) {
    await expect.poll(() => app.approvals(), { timeout: 60_000, interval: 10 }).not.toEqual([]);
    await app.approve((await app.approvals())[0].id);
  }
  await app.result(message.id);
  await expect.poll(() => [...sent], { timeout: 60_000, interval: 10 }).toHaveLength(count);
  await app.close();
  expect(new Set([...sent].map((line) => line.split(': ')[1])).size).toBe(count);
  return [...sent].toSorted((a, b) => a.localeCompare(b));
}

async function expectSameKeys(count, [before, after], handler, options) {
  const run = (variant) => effects((given) => handler(given, variant), count, options);
  expect(await run(after)).toEqual(await run(before));
}

describe.each([...SDKS, STREAMING])(
  'the idempotency keys of the tools of $name',
  { timeout: 120_000 },
  (sdk) => {
    const ask = (...args) => sdk.ask(...args);
    const plain = ({ ctx, url, refund }, prompt) => ask(ctx, url, { refund }, prompt);

    it('are derived by a formula that does not change', async () => {
      expect(await effects((given) => plain(given, script(refunds('A'))), 1)).toEqual([
        'A: skein-work/desk/ed036c280d2442e87801f537a14263ba/0-refund~t9c7f2ee13c745d5a060f_0',
      ]);
    });

    it('differ between identical tool calls, and stay the same if the model reorders or regroups the calls', () =>
      expectSameKeys(
        4,
        [
          script(refunds('A', 'A', 'B'), refunds('A')),
          script(refunds('B'), refunds('A', 'A', 'A')),
        ],
        plain,
      ));

    it("ignore the order and spacing of the fields in a tool's JSON input", () => {
      const inputs = [
        '{"order":"A","x":{"a":1,"b":"c"}}',
        '{ "x": {"b":"c", "a":1.0}, "order":"A" }',
      ];
      return expectSameKeys(1, inputs, (given, input) => plain(given, script([['refund', input]])));
    });

    it('stay the same when calls are approved in another order', () =>
      expectSameKeys(
        2,
        ['AB', 'BA'],
        ({ ctx, url, refund }, orders) =>
          ask(ctx, url, { refund: { ...refund, needsApproval: true } }, script(refunds(...orders))),
        { approvals: 2 },
      ));

    it('differ between two agent loops in one handler, and stay the same when nested ctx.map items are reordered', () =>
      expectSameKeys(
        8,
        [
          ['x', 'y'],
          ['y', 'x'],
        ],
        ({ ctx, url, note }, list) =>
          ctx.map(list, { key: String }, (outer, outerCtx) =>
            outerCtx.map(list, { key: String }, async (inner, own) => {
              for (const loop of [1, 2]) {
                await ask(
                  own,
                  url,
                  { refund: { execute: () => note(outer + inner + loop) } },
                  script(refunds('A')),
                );
              }
            }),
          ),
      ));

    it.each(['handler', 'item'])(
      'stay the same for the steps, calls and emits inside a tool when the model reorders its tool calls, in the %s',
      (place) =>
        expectSameKeys(
          27,
          [script(refunds('A', 'B', 'A')), script(refunds('B'), refunds('A', 'A'))],
          ({ ctx: outer, url, note }, prompt) => {
            const run = (ctx) => {
              const execute = async ({ order }) => {
                const pay = (label, own = ctx) =>
                  own.step('pay', (step) => note(`${label} ${order}`, step.idempotencyKey));
                await pay('step');
                await Promise.all(
                  ['left', 'right'].map(async (side) => {
                    await Promise.resolve();
                    await pay(side);
                  }),
                );
                await ctx.map(['x', 'y'], { key: String }, pay);
                await ctx.call(Pay, `call ${order}`);
                await ctx.start(Pay, `start ${order}`);
                ctx.emit(Paid, `emit ${order}`);
                return note(`uuid ${order}`, ctx.uuid());
              };
              return ask(ctx, url, { refund: { execute } }, prompt, {
                toolSteps: { refund: false },
              });
            };
            return place === 'item'
              ? outer.map([1], { key: String }, (_, ctx) => run(ctx))
              : run(outer);
          },
        ),
    );

    it("survive another wording of a sub-agent's task", () =>
      expectSameKeys(1, ['Refund A', 'Please refund A'], (given, order) =>
        ask(
          given.ctx,
          given.url,
          { clerk: { execute: () => plain(given, script(refunds('A'))) } },
          script([['clerk', { order }]]),
          { toolSteps: { clerk: false } },
        ),
      ));
  },
);

describe("a tool's idempotency key", { timeout: 120_000 }, () => {
  it('is unchanged if the request to an asTool agent differs', () =>
    expectSameKeys(2, ['AB', 'BA'], ({ ctx, url, refund }, orders) => {
      const tools = [
        openai.tool({ name: 'refund', description: '', parameters: Order, ...refund }),
      ];
      const clerk = new openai.Agent({ name: 'clerk', model: 'small', tools }).asTool({
        toolName: 'clerk',
      });
      const prompt = script([['clerk', { input: script(refunds(...orders)) }]]);
      return durableRun(
        ctx,
        new openai.Agent({ name: 'desk', model: 'small', tools: [clerk] }),
        prompt,
        {
          runner: openaiRunner(url),
        },
      );
    }));

  it.each(['inputGuardrails', 'outputGuardrails'])(
    "stays the same in the tool's %s when the model reorders its tool calls",
    (kind) =>
      expectSameKeys(6, ['AAB', 'BAA'], ({ ctx, url, note, refund }, orders) => {
        const run = async ({ toolCall }) => {
          note(`guard ${JSON.parse(toolCall.arguments).order}`);
          return { behavior: { type: 'allow' } };
        };
        return SDKS[1].ask(
          ctx,
          url,
          { refund: { ...refund, [kind]: [{ name: 'g', run }] } },
          script(refunds(...orders)),
        );
      }),
  );

  it('does not depend on defaults that the input schema adds, and tolerates any JSON in fields that the schema strips', () =>
    expectSameKeys(1, [1, 2], ({ ctx, url, refund }, time) => {
      const inputSchema = Order.extend({ time: z.number().default(time) });
      const input = `{"order":"A","text":"\\ud800","large":1e999,"deep":${'['.repeat(500)}${']'.repeat(500)}}`;
      return SDKS[0].ask(
        ctx,
        url,
        { refund: { ...refund, inputSchema } },
        script([['refund', input]]),
      );
    }));

  it("is derived from the call's input even if the provider gives several tool calls the same id", () =>
    expectSameKeys(3, ['AAB', 'BAA'], ({ ctx, url, refund }, orders) =>
      SDKS[0].ask(
        ctx,
        url,
        { refund },
        script(refunds(...orders).map((call) => [...call, 'same'])),
        { stream: false },
      ),
    ));

  it('stays with its call if a replay reaches equal calls in another order', async () => {
    const handler = ({ ctx, url, note }) => {
      const first = Promise.withResolvers();
      const leader = ctx.attempt === 1 ? 'x' : 'y';
      const execute = (_, { toolCallId }) => (first.resolve(), note(toolCallId, ctx.uuid()));
      const settings = {
        model: aiModel(url),
        tools: { refund: { inputSchema: Order, execute } },
        prompt: script(['x', 'y'].map((id) => ['refund', { order: 'A' }, id])),
        onToolExecutionStart: ({ toolCall }) => toolCall.toolCallId === leader || first.promise,
      };
      return ai.generateText(durable(ctx, settings, { toolSteps: { refund: false } }));
    };
    expect((await effects(handler, 2)).map((line) => line[0])).toEqual(['x', 'y']);
  });
});
