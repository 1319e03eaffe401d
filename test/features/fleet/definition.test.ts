import { describe, expect, test } from 'vitest';
import { describeFleetApi, fleet } from '../../../src/features/fleet/index.ts';
import { agent, defineContract, Type } from '../../../src/entry/index.ts';

const text = Type.Object({ text: Type.String() });
const [Ticket, Draft, Reply] = ['ticket', 'draft', 'reply'].map((name) =>
  defineContract(`desk.event.${name}.v1`, text),
);
const Quote = defineContract('desk.intent.quote.v1', text, {
  result: Type.Object({ amount: Type.Number() }),
});
const write = agent('write', { inputs: [Ticket], outputs: [Draft, Ticket] }, () => {});
const check = agent('check', { inputs: [Draft], outputs: [Reply] }, () => {});
const quote = agent('quote', { offers: [Quote] }, () => ({ amount: 1 }));
const agents = [write, check, quote];
const daily = { cron: '@daily', contract: Ticket, data: { text: 'a' } };

test('a fleet derives its input, offered and output contracts from its agents, and its options can add more', () => {
  expect(fleet({ name: 'desk', agents })).toMatchObject({
    inputs: [Ticket],
    offers: [Quote],
    outputs: [Reply],
  });
  expect(fleet({ name: 'desk', agents, inputs: [Draft, Ticket], outputs: [Draft] })).toMatchObject({
    inputs: [Ticket, Draft],
    outputs: [Reply, Draft],
  });
});

describe('fleet() rejects an invalid definition with an error that names the mistake', () => {
  test.for([
    [{ name: 'My Desk' }, /"name" must be .*lower-case/],
    [{ agents: undefined }, /"agents" is required/],
    [{ agents: [write, () => {}] }, /"agents\[1\]" must be an agent/],
    [{ agents: [check, check] }, /two agents are called check/],
    [{ schedule: [] }, /did you mean "schedules"/],
    [{ budget: { usd: -1 } }, /budget/],
    [{ policy: 7 }, /"policy" must be Cedar text/],
    [
      { agents: [check], outputs: [Ticket] },
      /desk.event.ticket.v1 is an output .* no agent emits it/,
    ],
    [{ schedules: [{ ...daily, cron: '61 * * * *' }] }, /"61 \* \* \* \*" .* is invalid/],
    [{ schedules: [{ ...daily, cron: '0 0 30 2 *' }] }, /matches no date/],
    [{ schedules: [{ ...daily, timeZone: 'Mars/Olympus' }] }, /Mars\/Olympus/],
    [{ schedules: [{ ...daily, data: { text: 1 } }] }, /the data of the schedule .*\/text/],
    [{ schedules: [daily, daily] }, /two schedules are called/],
    [{ schedules: [{ ...daily, contract: Reply }] }, /is scheduled, but no agent receives it/],
  ])('%j', ([options, message]) => {
    expect(() => fleet({ name: 'desk', agents, ...(options as object) })).toThrow(message);
  });
});

test("AsyncAPI has the fleet's own contracts, their directions and replies, and no dangling reference", () => {
  const api = describeFleetApi(fleet({ name: 'desk', agents, schedules: [daily] }));
  expect(Object.keys(api.operations).toSorted()).toEqual([
    'receive.desk.event.ticket.v1',
    'receive.desk.intent.quote.v1',
    'send.desk.event.reply.v1',
  ]);
  expect(api.operations['receive.desk.intent.quote.v1'].reply.channel.$ref).toBe(
    '#/channels/desk.intent.quote.v1.result',
  );
  expect(api.components.schemas['desk.intent.quote.v1.result']).toMatchObject({
    properties: { amount: { type: 'number' } },
  });
  expect(Object.keys(api.channels)).toContain(Draft.type);
  const json = JSON.stringify(api);
  expect(json).not.toContain('skein.intent');
  for (const [, path] of json.matchAll(/"\$ref":"#\/([^"]+)"/g)) {
    expect(
      path.split('/').reduce((node, key) => node?.[key], api),
      path,
    ).toBeDefined();
  }
});
