// The routes behind an end user's page: conversations, whole prompts, previews, the search in data,
// and memories.
import { userInfo } from 'node:os';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readConversation } from '../../../src/features/fleet/index.ts';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { SDKS } from '../../features/fleet/llm/sdks.ts';
import { command } from '../../features/memory/commands.ts';
import { chatDesk, Order, Recall } from './chat-desk.ts';
import { startApi, withKey } from './fixture.ts';

const query = (fields) => new URLSearchParams(fields).toString();
/** A request to the model and a shown prompt, in one form. */
const sent = ({ messages }) =>
  messages.map(({ role, content, tool_calls: calls = [] }) => {
    const text = Array.isArray(content)
      ? content.map((part) => part.text).join('')
      : (content ?? '');
    return `${role}: ${text}${calls.map((call) => call.function.arguments).join('')}`;
  });
const shown = ({ messages }) =>
  messages
    .slice(0, -1)
    .map(
      ({ role, parts }) =>
        `${role}: ${parts.map((one) => one.text ?? JSON.stringify(one.value)).join('')}`,
    );

async function embedded(definition, open) {
  const api = await startApi({ fleets: [definition], open });
  return { api, apps: api.fleets };
}

async function setUp(open, sdk, options) {
  const desk = await chatDesk(sdk, options);
  const { api, apps } = await open(desk.definition);
  onTestFinished(() => api.close());
  const [app] = apps;
  const get = async (path, fields, as = 'viewer') =>
    (await api.get(`${path}?${query(fields)}`, { as })).body;
  const say = async (text, more) => {
    const { id } = await app.send(desk.support.contract, {
      chat: 'c1',
      user: 'ada',
      text,
      ...more,
    });
    if (text.startsWith('refund')) {
      await expect.poll(() => app.approvals(), { timeout: 60_000, interval: 10 }).toHaveLength(1);
      await app.approve((await app.approvals())[0].id, { by: 'grace' });
    }
    await app.result(id);
    await app.settled();
  };
  const turns = async () =>
    (
      await get('/fleets/desk/turns', { user: 'ada', agent: 'support', key: 'c1' })
    ).items.toReversed();
  /** The prompts of the chat's calls, without those that extract facts. */
  const prompts = async (as = 'operator') => {
    const calls = (await turns()).flatMap(({ id, steps }) =>
      steps.filter(({ kind }) => kind === 'model').map((one) => [id, one.id]),
    );
    const all = await Promise.all(
      calls.map(([id, event]) => get(`/fleets/desk/messages/${id}/prompt`, { event }, as)),
    );
    return all.filter(({ messages }) => messages[0].role === 'system');
  };
  return { api, app, apps, desk, get, say, turns, prompts };
}

function userTests(open, sdks) {
  it.each(sdks)(
    'shows each prompt as the model of $name got it, through memories, tools and edits',
    async (sdk) => {
      const { desk, get, say, turns, prompts } = await setUp(open, sdk);
      await say('Remember: Is vegetarian');
      await say('refund A-17', { messageId: 'm2' });
      await say('thanks');
      await say('never mind', { messageId: 'm2', replaces: true });
      await say('bye');
      const all = await prompts();
      expect(all.map(shown)).toEqual(desk.prompts().map(sent));
      expect(all.map(({ earlier, notes }) => [earlier, notes])).toEqual(all.map(() => [0, []]));
      expect(shown(all[3]).join('\n')).toMatch(
        /Be brief.*Remember.*A-17.*refunded.*Background notes.*vegetarian.*thanks$/s,
      );

      await say('hello', { chat: 'c2' });
      await say('hello', { user: 'bob', chat: 'c3' });
      expect((await get('/fleets/desk/conversations', { user: 'ada' })).items).toMatchObject([
        { key: 'c2', turns: 1 },
        {
          agent: 'support',
          key: 'c1',
          title: 'Remember: Is vegetarian',
          turns: 5,
          state: 'completed',
        },
      ]);
      expect((await turns())[1]).toMatchObject({
        question: { text: 'refund A-17', isSummary: false },
        answer: { text: 'The tool said: {"refunded":40}' },
        cost: { tokens: 360, usd: 0.0018 },
        steps: expect.arrayContaining([
          expect.objectContaining({ kind: 'approval', status: 'approved' }),
        ]),
      });
    },
  );

  it('shows the memories of a prompt as they are now, and private ones only to an operator', async () => {
    const { api, app, desk, get, say, turns, prompts } = await setUp(open, sdks[0]);
    const memory = await app.memory();
    const id = await memory.learn({ text: 'Lives in Lyon' }, { user: 'ada' });
    await memory.learn({ text: 'Parcels leave on Mondays', scope: 'universal' });
    await memory.flushStore();
    await say('parcels');
    expect(JSON.stringify(desk.prompts())).toContain('Lyon');
    const seenBy = async (as) => shown((await prompts(as))[0]).join('\n');
    expect(await seenBy('operator')).toMatch(/Lyon.*Mondays/s);
    expect(await seenBy('viewer,approver')).toMatch(
      /Mondays" \([\d-]+\)Memories that need the operator role, or were erased: 1/,
    );
    const [turn] = await turns();
    const path = `/fleets/desk/messages/${turn.id}`;
    for (const { id: event } of (await get(`${path}/timeline`, {})).items) {
      for (const [route, fields] of [
        ['value', { field: 'input' }],
        ['value'],
        ['conversation'],
        ['prompt'],
      ] as const) {
        expect(JSON.stringify(await get(`${path}/${route}`, { event, ...fields }))).not.toContain(
          'Lyon',
        );
      }
    }

    await api.post(
      `/memories/${id}/revise`,
      { fleet: 'desk', text: 'Lives in Ghent' },
      { as: 'operator' },
    );
    expect(await seenBy('operator')).toMatch(
      /"Lives in Ghent".*\n.*Mondays" \([\d-]+\)Memories that have changed since the call.*: 1/,
    );
    await api.post(`/memories/${id}/erase`, { fleet: 'desk' }, { as: 'operator' });
    expect(await seenBy('operator')).toMatch(/Mondays" \([\d-]+\)Memories that were erased: 1/);
  });

  it('previews the data of inputs and emitted messages, and finds a text in it', async () => {
    const { app, get } = await setUp(open, sdks[0]);
    await app.send(Order, { from: 'ada', contact: { mail: 'Ada@Example.com' } });
    await app.send(Order, {
      from: 'bob',
      contact: { mail: 'bob@example.com', scan: 'x'.repeat(100_000) },
    });
    await expect
      .poll(async () => (await get('/messages', { state: 'completed' })).items, {
        timeout: 60_000,
        interval: 10,
      })
      .toHaveLength(4);
    const previews = async (...args) =>
      (await get(...args)).items.map(({ preview }) => preview).toSorted();
    const both = ['contact.mail Ada@Example.com', 'copy.mail Ada@Example.com'];
    expect(await previews('/fleets/desk/messages', { user: 'ada', preview: true })).toEqual(both);
    expect(await previews('/messages', { user: 'bob', agent: 'orders', preview: true })).toEqual([
      'contact.mail bob@example.com…',
    ]);
    expect(await previews('/message-data', { text: 'ada@example' })).toEqual(both);
    expect(
      await get('/message-data', { text: 'ada@example', user: 'bob', fleet: 'desk' }),
    ).toMatchObject({
      items: [],
      notes: [expect.stringContaining('only the small fields were searched: 2')],
    });
    await app.forgetUser('ada');
    expect(await previews('/message-data', { text: 'ada@example' })).toEqual([]);
  });

  it('lets an operator correct and erase a memory with its duplicates, so that no node recalls the old text', async () => {
    const { api, apps, get } = await setUp(open, sdks[0]);
    const memory = await apps.at(-1).memory();
    for (const user of ['ada', 'ada', 'bob']) {
      await memory.learn({ text: 'Lives in Lyon' }, { user });
    }
    await memory.flushStore();
    const recalled = async (from) => [
      ...new Set(
        (
          await Promise.all(
            [...apps, ...apps].map((one) => one.call(Recall, { from, text: 'lives' })),
          )
        ).flat(),
      ),
    ];
    const list = async (user) =>
      (await get('/fleets/desk/users/memories', { user }, 'operator')).items;
    const [{ id }] = await list('ada');
    const post = (verb, body, as = 'operator') =>
      api.post(`/memories/${id}/${verb}`, { fleet: 'desk', ...body }, { as });
    expect(
      (await get('/fleets/desk/users/memories', { user: 'ada' }, 'viewer,approver')).status,
    ).toBe(403);
    expect((await post('revise', { text: 'x' }, 'approver')).status).toBe(403);
    expect((await post('erase', {}, 'viewer')).status).toBe(403);

    expect((await post('revise', { text: 'Lives in Ghent' })).body).toEqual({
      changed: [id, expect.any(String)],
      remaining: [],
    });
    expect(await recalled('ada')).toEqual(['Lives in Ghent']);
    expect(await recalled('bob')).toEqual(['Lives in Lyon']);
    expect((await post('erase')).body.changed).toHaveLength(2);
    expect(await recalled('ada')).toEqual([]);
    expect(await list('ada')).toEqual([]);
    expect(await recalled('bob')).toEqual(['Lives in Lyon']);
    expect((await post('erase')).status).toBe(404);
  });
}

describe('the page of an end user in an embedded fleet', { timeout: 120_000 }, () => {
  userTests(embedded, SDKS);

  it('shows the exact prompts that the model received, also after the chat history was compacted', async () => {
    const { desk, say, prompts } = await setUp(embedded, SDKS[0], {
      memory: false,
      maxHistoryTokens: 200,
    });
    for (let i = 0; i < 7; i++) await say(`question ${i} ${'word '.repeat(10)}`);
    expect(JSON.stringify(desk.prompts().at(-1))).not.toContain('question 0');
    expect((await prompts()).map(shown)).toEqual(desk.prompts().map(sent));
  });

  it.each(SDKS)(
    'shows a shared chat of $name whole, and nothing of an erased user in it',
    async (sdk) => {
      const { app, desk, say, prompts } = await setUp(embedded, sdk, {
        memory: false,
        group: true,
      });
      await say('from bob', { user: 'bob' });
      await say('first');
      await say('second');
      expect((await prompts()).map(shown)).toEqual(desk.prompts().slice(1).map(sent));
      await app.forgetUser('bob');
      const last = (await prompts()).at(-1);
      expect(last).toMatchObject({ earlier: 1, notes: [expect.stringContaining('erased')] });
      expect(shown(last).slice(2)).toEqual([
        'user: first',
        'assistant: You said: first',
        'user: second',
      ]);
      expect(JSON.stringify([await prompts(), await app.exportUser('ada')])).not.toContain(
        'from bob',
      );
    },
  );

  it("shows none of an erased user's turns from a shared chat whose history was compacted", async () => {
    const { app, desk, say, prompts } = await setUp(embedded, SDKS[0], {
      memory: false,
      maxHistoryTokens: 200,
      group: true,
    });
    for (let i = 0; i < 9; i++) {
      await say(
        `${i % 3 === 0 ? 'from bob' : 'mine'} ${i} ${'word '.repeat(10)}`,
        i % 3 === 0 ? { user: 'bob' } : {},
      );
    }
    expect(JSON.stringify(desk.prompts().at(-1))).not.toContain('from bob 0');
    await app.forgetUser('bob');
    expect(JSON.stringify(await prompts())).toContain('mine 8');
    expect(JSON.stringify(await prompts())).not.toContain('from bob');
  });

  it('shows what version 0.3.0 recorded of a prompt, and does not call it exact', async () => {
    const recorded = [{ role: 'user', parts: [{ type: 'text', text: 'second' }] }];
    const input = { stored: JSON.stringify(recorded), isText: true };
    const call = {
      status: 'completed',
      model: { name: 'small', thread: 1, earlier: 2 },
      input,
      value: null,
    };
    expect(await readConversation(null, [call], call, [], {})).toMatchObject({
      earlier: 2,
      messages: [...recorded, { role: 'assistant' }],
      notes: [expect.stringContaining('Version 0.3.0')],
    });
  });

  it('names the operator in the ledger, and lists a memory under its user', async () => {
    const { api, app, get } = await setUp(embedded, SDKS[0]);
    const id = await (await app.memory()).learn({ text: 'Lives in Lyon' }, { user: 'ada' });
    const search = { memory: 'fleet-desk', user: 'ada' };
    expect((await get('/memories/search', search, 'operator')).items).toMatchObject([
      { id, user: 'ada' },
    ]);
    expect([(await get('/memories/search', search)).status]).toEqual([403]);
    await api.post(
      `/memories/${id}/revise`,
      { memory: 'fleet-desk', text: 'Lives in Ghent' },
      { as: 'operator' },
    );
    await app.close();
    expect(
      (await api.post(`/memories/${id}/erase`, { fleet: 'desk' }, { as: 'operator' })).status,
    ).toBe(200);
    const [{ ledger }] = (await get('/memories', {})).items;
    const entries = JSON.stringify(
      await get(`/ledgers/${encodeURIComponent(ledger)}/entries`, { kind: 'decision', q: 'ada' }),
    );
    expect(entries).toMatch(/erased.*revised/);
  });

  it('has a memory and its duplicates corrected by the CLI as by the console, with attribution', async () => {
    const { api, app, get } = await setUp(embedded, SDKS[0]);
    const memory = await app.memory();
    const ids = [];
    for (const user of ['ada', 'ada', 'bob']) {
      ids.push(await memory.learn({ text: 'Lives in Lyon' }, { user }));
    }
    expect(await command(api.home, 'revise', ids[0], 'Lives in Ghent')).toMatchObject({
      changed: ids.slice(0, 2),
      remaining: [],
    });
    expect(ids.map((id) => memory.get(id).text)).toEqual([
      'Lives in Ghent',
      'Lives in Ghent',
      'Lives in Lyon',
    ]);
    await app.close();
    const [{ ledger }] = (await get('/memories', {})).items;
    const found = await get(`/ledgers/${encodeURIComponent(ledger)}/entries`, {
      kind: 'decision',
      q: 'revised',
    });
    expect(JSON.stringify(found)).toContain(userInfo().username);
    expect(found.items).toHaveLength(2);
  });

  it('neither previews nor finds an encrypted field', async () => {
    const Pay = defineContract('pay', Type.Object({ who: Type.String(), card: Type.String() }), {
      user: 'who',
      encrypted: ['card'],
    });
    const { api, apps } = await embedded(
      fleet({ name: 'bank', agents: [agent('pay', { offers: [Pay] }, ({ card }) => ({ card }))] }),
      withKey(),
    );
    onTestFinished(() => api.close());
    await apps[0].call(Pay, { who: 'ada', card: 'secret-4242' });
    const paths = [
      '/messages?preview=true',
      '/fleets/bank/conversations?user=ada',
      '/fleets/bank/turns?user=ada&agent=pay',
    ];
    for (const path of paths) {
      const text = JSON.stringify((await api.get(path, { as: 'viewer' })).body);
      expect(text.includes('[encrypted]')).toBe(true);
      expect(text.includes('4242"')).toBe(false);
    }
    expect((await api.get('/message-data?text=secret', { as: 'viewer' })).body.items).toEqual([]);
  });
});

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the page of an end user in a cluster',
  { timeout: 240_000 },
  () => {
    const servers = useCluster();
    userTests(
      async (definition) => {
        const cluster = await servers.create({ partitions: 2, leaseMs: 60_000 });
        const apps = [await cluster.open(definition), await cluster.open(definition)];
        await cluster.balanced(2);
        return {
          apps,
          api: await startApi({ cluster: { store: cluster.store, nats: cluster.nats } }),
        };
      },
      SDKS.slice(0, 1),
    );
  },
);
