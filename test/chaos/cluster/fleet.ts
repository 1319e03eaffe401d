/** The fleet that every node runs. Its handlers write what they do to the history. */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { agent, fleet } from 'skein';
import {
  Audit,
  Closed,
  Paid,
  Probe,
  Quote,
  Refund,
  Routed,
  Ticket,
  Tripwire,
} from './contracts.ts';
import { History, now } from './history.ts';
import { startTicking } from './ticks.ts';

const { CHAOS_HISTORY, CHAOS_NODE: node, SKEIN_STORE } = process.env;
const history = new History(CHAOS_HISTORY);
startTicking(SKEIN_STORE, () => history.add('tick', { node }));

/**
 * The steps of one run of a handler. Every execution of a step has a result of its own, so a second
 * commit would show.
 */
function stepsOf(id, ctx) {
  const runAt = now();
  return async (step, work: () => unknown = () => {}) => {
    const requestedAt = now();
    const token = await ctx.step(step, async ({ idempotencyKey }) => {
      const fresh = randomUUID();
      history.add('effect', { node, id, step, token: fresh, idempotencyKey, runAt, requestedAt });
      await work();
      return fresh;
    });
    history.add('stored', { node, id, step, token });
    return token;
  };
}

const wordOf = (id) => `ticket${id.replaceAll('-', 'x')}x`;

const triage = agent(
  'triage',
  { inputs: [Ticket], outputs: [Routed, Refund], state: 0 },
  async (ticket, ctx) => {
    const { id, n, uses } = ticket;
    const step = stepsOf(id, ctx);
    const tokens = { classify: await step('classify', () => sleep(20)) };
    const replies = [];
    if (uses.includes('sleep')) await ctx.sleep(300);
    if (uses.includes('call')) tokens.quote = await ctx.call(Quote, { id });
    if (uses.includes('signal')) {
      replies.push(await ctx.waitForSignal('reply'), await ctx.waitForSignal('reply'));
    }
    tokens.answer = await step('answer');
    if (uses.includes('learn')) ctx.learn(wordOf(id));
    if (uses.includes('approval')) ctx.emit(Refund, { id });
    ctx.emit(Routed, { ...ticket, previous: ctx.state, tokens, replies });
    ctx.setState(n);
  },
);

const tally = agent('tally', { inputs: [Routed], outputs: [Closed], state: 0 }, (routed, ctx) => {
  ctx.emit(Closed, { ...routed, position: ctx.state + 1 });
  ctx.setState(ctx.state + 1);
});

const quote = agent('quote', { offers: [Quote] }, ({ id }, ctx) => stepsOf(id, ctx)('quote'));

const pay = agent('pay', { inputs: [Refund], outputs: [Paid] }, async ({ id }, ctx) => {
  await stepsOf(id, ctx)('pay');
  ctx.emit(Paid, { id });
});

/**
 * Ordinary handlers stall on a node that cannot commit. This one ignores its signal and waits in
 * memory for a file. Then it has both a step's result to commit and another step to start, on a
 * node that has lost its lease meanwhile.
 */
const tripwire = agent(
  'tripwire',
  { inputs: [Tripwire], concurrency: 64, timeoutMs: Infinity },
  async ({ id, gate }, ctx) => {
    const step = stepsOf(id, ctx);
    const opened = (async () => {
      while (!existsSync(gate)) await sleep(50);
    })();
    const late = async () => {
      if (!existsSync(gate)) await opened;
      history.add('tripped', { node, id });
      await step('late');
    };
    await Promise.all([step('hold', () => opened), late()]);
  },
);

const probe = agent('probe', { offers: [Probe] }, () => node);

const audit = agent('audit', { offers: [Audit] }, async ({ id }, ctx) => {
  const found = await ctx.recall(wordOf(id));
  return found.filter(({ text }) => text === wordOf(id)).length;
});

export default fleet({
  name: 'desk',
  agents: [triage, tally, quote, pay, tripwire, probe, audit],
  policy: `@approval("refunds need a person") forbid (principal, action == Action::"${Refund.type}", resource);`,
});
