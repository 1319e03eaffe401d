// What staff write about a call reaches neither the chat's user nor the model, unless they choose
// to tell the user.
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { runCli } from '../places.ts';
import { newHome, opened } from '../running-fleets.ts';
import { site } from './chat-client.ts';
import { modelServer } from './model-server.ts';
import { Billing, billingAgent, team, TEAMS } from './supervisor.ts';

const POLLING = { timeout: 30_000, interval: 10 };
const STAFF = /brenda|serial returner/;
const DECISION = { by: 'brenda', comment: 'a serial returner' };
const Pay = defineContract('shop.intent.pay.v1', Type.Unknown(), { result: Type.String() });
const holding = (type) =>
  `@approval("a manager decides") forbid (principal, action == Action::"${type}", resource);`;
const pay = agent('pay', { offers: [Pay] }, () => 'paid');

/**
 * Sends two turns, and decides the request of the first. Returns all that the user and the model
 * have got.
 */
async function converse(definition, requests, decide) {
  const home = newHome();
  const app = await opened(definition, { home });
  const { request, history } = site(app);
  const say = async (id, text) =>
    (
      await request('a', '', {
        id: 'main',
        message: { id, role: 'user', parts: [{ type: 'text', text }] },
      })
    ).text();

  const first = say('m1', 'refund A-17');
  await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
  await decide(app, (await app.approvals())[0].id, home);
  await app.settled();
  const stream = (await first) + (await (await request('a', '/main/stream')).text());
  await say('m2', 'thanks');
  await app.settled();
  const [stored, model, exported] = [await history(), requests, await app.exportUser('a')].map(
    (one) => JSON.stringify(one),
  );
  return { stream, stored, model, exported };
}

const reject = (options) => (app, id) => app.reject(id, { ...DECISION, ...options });

describe.each(TEAMS)('with $name', { timeout: 60_000 }, (sdk) => {
  const refund = { execute: () => 'refunded' };
  const viaAgent = (url, handler) => {
    const billing = agent('billing', { offers: [Billing], maxAttempts: 1 }, handler);
    return {
      agents: [sdk.supervisor(url, { billing: [billing] }), billing, pay],
      policy: holding(Pay.type),
    };
  };
  const FLEETS = {
    'a tool that asks': (url) => ({
      agents: [sdk.chatAgent(url, { refund: { ...refund, needsApproval: true } })],
    }),
    'a tool that a policy holds': (url) => ({
      agents: [sdk.chatAgent(url, { refund })],
      policy: holding('skein.intent.tool.v1'),
    }),
    "a sub-agent's tool": (url) => {
      const billing = billingAgent(sdk, url, refund.execute);
      return { agents: [sdk.supervisor(url, { billing: [billing] }), billing] };
    },
    'a call that fails a sub-agent': (url) => viaAgent(url, (task, ctx) => ctx.call(Pay, task)),
    'a call whose error a sub-agent returns': (url) =>
      viaAgent(url, (task, ctx) => ctx.call(Pay, task).catch(String)),
    'a call whose error a sub-agent rewords': (url) =>
      viaAgent(url, (task, ctx) =>
        ctx.call(Pay, task).catch(({ message }) => message.replaceAll(/[():]/g, '')),
      ),
  };

  it.each(Object.keys(FLEETS))('the rejection of %s stays with staff', async (name) => {
    const { url, requests } = await modelServer(team);
    const seen = await converse(fleet({ name: 'shop', ...FLEETS[name](url) }), requests, reject());
    for (const text of Object.values(seen)) {
      expect(text).toContain('rejected by a reviewer');
      expect(text).not.toMatch(STAFF);
    }
  });

  it.each(['a tool that a policy holds', 'a call that fails a sub-agent'])(
    'tellUser passes on the comment about %s, but not its author',
    async (name) => {
      const { url, requests } = await modelServer(team);
      const seen = await converse(
        fleet({ name: 'shop', ...FLEETS[name](url) }),
        requests,
        reject({ tellUser: true }),
      );
      for (const text of Object.values(seen)) {
        expect(text).toMatch(/rejected by a reviewer: \\+"a serial returner/);
        expect(text).not.toContain('brenda');
      }
    },
  );

  it("an approval's comment stays with staff", async () => {
    const { url, requests } = await modelServer(team);
    const definition = fleet({ name: 'shop', ...FLEETS['a tool that a policy holds'](url) });
    const seen = await converse(definition, requests, (app, id) => app.approve(id, DECISION));
    for (const text of Object.values(seen)) {
      expect(text).toContain('refunded');
      expect(text).not.toMatch(STAFF);
    }
  });

  it.each([
    [[], false],
    [['--tell-user'], true],
  ])('skein reject %j tells the model the reason: %s', async (flags, isTold) => {
    const { url, requests } = await modelServer(team);
    const decide = (_, id, home) =>
      runCli(['reject', id, '-m', 'too late', '--home', home, ...flags]);
    const { model } = await converse(
      fleet({ name: 'shop', ...FLEETS['a tool that asks'](url) }),
      requests,
      decide,
    );
    expect(model.includes('too late')).toBe(isTold);
  });
});
