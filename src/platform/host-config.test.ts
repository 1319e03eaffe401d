import { expect, it, vi } from 'vitest';
import { openHost } from './open-host.ts';

const keeper = () => ({
  name: 'keeper',
  recordVersion: 1,
  contracts: [],
  load: (_records, _now, out) => out.timer('start', 0),
  handle(input, _context, out) {
    if (input.kind !== 'timer') return;
    out.put('note', 'a', 1);
    out.perform('job', {
      name: 'job',
      kind: 'once',
      payload: null,
      fence: 1,
      attempt: 1,
      deadline: null,
    });
  },
  query: () => null,
});

it('the callbacks of openHost see the name of an actor as `room`', async () => {
  const seen = {};
  const note = (name, values) => {
    const own = values.find(({ room }) => room === 'keeper');
    if (own !== undefined) seen[name] = 'actor' in own ? 'both names' : 'room';
  };
  const host = await openHost({
    realm: 'shop',
    name: 'names',
    rooms: [keeper],
    rules: [{ kind: 'effect', name: 'job' }],
    activities: {
      table: { job: async () => null },
      atOnce: { job: 1 },
      isUrgent: (request) => note('isUrgent', [request]) ?? false,
    },
    permit: (request) => note('permit', [request]) ?? null,
    onCommitted: (writes) => note('onCommitted', writes),
    seal: (store) => ({
      ...store,
      commit(commit, done) {
        note('commit', commit.writes);
        store.commit(commit, done);
      },
      readRecords: (queries, done) =>
        store.readRecords(queries, (error, answers) => {
          note('query', queries);
          note('answer', answers.flat());
          done(error, answers);
        }),
    }),
  });
  await vi.waitFor(() => expect(seen.isUrgent).toBeDefined(), 10_000);
  const records = await host.read('keeper', { table: 'note', keys: ['a'] });
  await host.close();

  expect(records).toMatchObject([{ key: 'a', value: 1 }]);
  const names = ['isUrgent', 'permit', 'onCommitted', 'commit', 'query', 'answer'];
  expect(seen).toEqual(Object.fromEntries(names.map((name) => [name, 'room'])));
});
