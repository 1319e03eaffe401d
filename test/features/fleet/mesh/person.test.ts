import { expect, it, onTestFinished } from 'vitest';
import { agent, Ask, defineContract, person, Type } from '../../../../src/entry/index.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { ledgerOf } from '../../../surfaces/http/inbox-fixture.ts';
import { filesWith } from '../erasure.ts';
import { command, PATIENT, runCommand } from './meshes.ts';
import { Decide, office, Price, questions, Quote, reply, Vote } from './people.ts';

const REFUND = { who: 'ann', note: 'a kettle' };

async function start(options = {}) {
  const api = await startApi({ fleets: [office(options)] });
  onTestFinished(() => api.close());
  return { api, app: api.fleets[0] };
}

it('a human member accepts one valid answer, and only from a named holder of the role', async () => {
  const { api, app } = await start();
  const quoted = app.call(Quote, { item: 'tea' });
  const [question] = await questions(api);
  expect(question).toMatchObject({
    member: 'buyer',
    data: { item: 'tea' },
    schema: { type: 'object' },
    until: null,
  });
  const value = { cents: 5, currency: 'EUR' };
  const path = `/fleets/office/questions/buyer/${question.id}`;
  const refused = [
    await reply(api, question, { value }, 'operator'),
    await api.post(`${path}/answer`, { value }, { as: 'operator' }),
    // The server's token has every role, but another name.
    await api.post(`${path}/decide`, { value }),
    await api.post(
      `/fleets/office/messages/${question.id}/signals/skein.callback.answer.buyer.${question.id}`,
      {
        data: { value },
      },
    ),
  ];
  expect(refused.map(({ status }) => status)).toEqual([403, 403, 403, 403]);
  expect((await reply(api, question, {})).status).toBe(422);
  const invalid = await reply(api, question, { value: { ...value, cents: 0 } });
  expect(invalid).toMatchObject({
    status: 422,
    body: { detail: expect.stringContaining('cents') },
  });

  const both = await Promise.all(
    [5, 6].map((cents) => reply(api, question, { value: { ...value, cents } })),
  );
  expect(both.map(({ status }) => status).toSorted((a, b) => a - b)).toEqual([200, 409]);
  expect(await quoted).toEqual({ ...value, cents: both[0].status === 200 ? 5 : 6 });
  expect(ledgerOf(api.home, 'host/flow/office').match(/"by":"ada"/g)).toHaveLength(1);
  await questions(api, 0);
});

it('a human member who declines fails the request with their reason, which neither a dead letter nor the ledger keeps', async () => {
  const { api, app } = await start();
  const asked = app.call(Price, { item: 'tea' }).catch((error) => error);
  await reply(api, (await questions(api))[0], { decline: 'on leave' });
  expect(await asked).toMatchObject({
    reason: 'declined',
    message: expect.stringContaining('ada declined: on leave'),
  });
  expect((await api.get('/inbox')).body.counts['dead-letter']).toBe(0);
  expect(ledgerOf(api.home, 'host/flow/office')).not.toContain('on leave');

  // A handler that does not catch the refusal fails, instead of asking again.
  const quoted = app.call(Quote, { item: 'tea' }).catch((error) => error);
  await reply(api, (await questions(api))[0], { decline: '' });
  expect((await quoted).message).toContain('ada declined');
});

it('a human member delays only gathers that need their answer, for up to an hour', async () => {
  const { api, app } = await start();
  expect((await app.mesh.members()).find(({ name }) => name === 'desk')).toMatchObject({
    kind: 'person',
    class: 'F',
  });
  expect(await app.mesh.gather(Vote, REFUND, { quorum: { count: 1 } })).toMatchObject({
    unanswered: ['reviewer'],
  });
  const tasks = await Promise.all(['a', 'b', 'c'].map((text) => app.mesh.delegate(text)));
  expect(tasks.map(({ member }) => member)).toEqual(['bot', 'bot', 'bot']);
  const late = await app.mesh.delegate('d', { members: ['class/F'], timeoutMs: 1500 });
  expect(late).toMatchObject({
    member: 'desk',
    outcome: 'timeout',
    error: expect.stringContaining('--timeout'),
  });

  expect(await app.mesh.broadcast('closed', { from: 'bob' })).toMatchObject({
    reached: true,
    received: 0,
    inInbox: ['desk'],
    acknowledged: 0,
  });
  await expect
    .poll(async () => (await questions(api))[0].data)
    .toEqual({ text: 'closed', from: 'bob' });
  await reply(api, (await questions(api))[0], { value: true });

  const abort = new AbortController();
  const asking = app.mesh
    .ask('why?', { members: ['desk'], signal: abort.signal })
    .catch(() => 'aborted');
  const [{ askedAt, until }] = await questions(api);
  expect((Date.parse(until) - Date.parse(askedAt)) / 60_000).toBeCloseTo(60, -1);
  abort.abort();
  expect(await asking).toBe('aborted');
  await questions(api, 0);
});

it.for([
  [['ask', 'why?'], 1],
  [['ask', 'why?', '--to', 'desk'], 60],
  [['delegate', 'do it', '--to', 'desk'], 5],
])(
  'skein %j prints which human member it is waiting for, with a deadline in %i minutes',
  async ([args, minutes]) => {
    const { api } = await start();
    let errors = '';
    const stderr = {
      write: (text) => (errors += text),
      isTTY: false,
      columns: 80,
      rows: 24,
      colors: 1,
    };
    const ended = runCommand(false, api.home, args, { stderr });
    const [question] = await questions(api);
    await expect.poll(() => errors, PATIENT).toMatch(/^waiting for desk .* until \S+Z /);
    for (const until of [/until (\S+)/.exec(errors)[1], question.until]) {
      expect((Date.parse(until) - Date.parse(question.askedAt)) / 60_000).toBeCloseTo(minutes, 0);
    }
    await reply(api, question, { value: 'yes' });
    expect((await ended).code).toBe(0);
  },
);

it('an answer counts for only one of several human members who got the same message', async () => {
  const Start = defineContract('start', Type.Object({}));
  const sender = agent('sender', { inputs: [Start], outputs: [Vote] }, (_, ctx) =>
    ctx.emit(Vote, REFUND),
  );
  const people = ['a', 'b', 'c'].map((name) =>
    person(name, { offers: [Vote], role: name === 'b' ? 'operator' : 'approver' }),
  );
  const { api, app } = await start({ agents: [sender, ...people] });
  await app.send(Start, {});
  const own = (await questions(api, 3)).find(({ member }) => member === 'b');
  expect((await reply(api, own, { value: true })).status).toBe(200);
  expect((await questions(api, 2)).map(({ member }) => member)).toEqual(['a', 'c']);
});

it("erasing a user erases the answers and refusals to that user's questions", async () => {
  const Note = defineContract('note', Vote.schema, { result: Type.String(), user: 'who' });
  const { api, app } = await start({ agents: [person('desk', { offers: [Note] })] });
  for (const body of [{ value: 'Zanzubar' }, { decline: 'Zanzubar' }]) {
    const asked = app.call(Note, REFUND).catch(({ message }) => message);
    await reply(api, (await questions(api))[0], body);
    expect(await asked).toContain('Zanzubar');
    await questions(api, 0);
  }
  await app.forgetUser('ann');
  expect(filesWith(api.home, 'Zanzubar')).toEqual([]);
});

it('a question to a human member expires at its deadline even if no gather is waiting for the answer', async () => {
  const { app } = await start();
  const asked = app.call(Price, { item: 'tea' }, { attributes: { 'skein.deadline': Date.now() } });
  await expect(asked).rejects.toMatchObject({ reason: 'expired' });
});

it("a handler's question to a human member survives a restart, but not a cancellation or its user's erasure", async () => {
  const { api, app } = await start();
  const { id } = await app.send(Decide, REFUND);
  const [question] = await questions(api);
  await app.close();
  expect((await reply(api, question, { value: false })).status).toBe(503);
  const again = (api.fleets[0] = await office().open({ home: api.home }));
  expect((await reply(api, question, { value: false })).status).toBe(200);
  expect(new Set(await again.result(id))).toEqual(new Set([true, false]));

  const cancelled = await again.send(Decide, REFUND);
  await questions(api);
  await again.cancel(cancelled.id);
  await questions(api, 0);

  await again.send(Decide, { who: 'cy', note: 'Zanzubar' });
  expect(await questions(api)).toMatchObject([{ user: 'cy', title: 'Refund it?' }]);
  await again.forgetUser('cy');
  await questions(api, 0);
  expect(filesWith(api.home, 'Zanzubar')).toEqual([]);
});

it('policies and halts block questions to a human member', async () => {
  const { api, app } = await start({
    policy: `forbid (principal, action == Action::"${Ask.type}", resource);`,
  });
  await expect(app.mesh.ask('why?', { members: ['desk'] })).rejects.toMatchObject({
    code: 'denied',
  });
  await command(api.home, 'halt', 'agent:office/desk');
  await expect(app.mesh.delegate('do', { members: ['desk'] })).rejects.toThrow(/HALTED/);
  await questions(api, 0);

  const { id } = await app.send(Price, { item: 'tea' });
  const [question] = await questions(api);
  await command(api.home, 'halt', 'agent:office/buyer');
  expect((await reply(api, question, { value: { cents: 5, currency: 'EUR' } })).status).toBe(200);
  expect((await app.describe(id)).state).not.toBe('completed');
  expect((await command(api.home, 'resume', 'halt/2', '--yes')).code).toBe(0);
  expect(await app.result(id)).toMatchObject({ cents: 5 });
});

it('person() refuses to define a human member with no contracts, an invalid role or list of people, or an unknown option', () => {
  for (const options of [
    { offers: [] },
    { role: 'viewer' },
    { people: [] },
    { people: ['Ada Lovelace'] },
    { offer: [Vote] },
  ]) {
    expect(() => person('desk', options)).toThrow(/person desk/);
  }
});
