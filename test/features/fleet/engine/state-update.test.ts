import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/fleet.ts';
import { updateState } from '../../../../src/features/fleet/engine/storage/state-update.ts';
import { until } from '../../../support/poll.ts';
import { newHome, opened } from '../running-fleets.ts';

const Add = defineContract('add', Type.Object({ key: Type.String() }), {
  orderingKey: 'key',
  result: Type.Unknown(),
});
const pause = {
  agent: 'counter',
  key: 'a',
  entry: { kind: 'decision', body: {} },
  update: (state) => (state.paused ? state : { ...state, paused: true }),
};

async function openCounter(gate: (state) => unknown = () => null) {
  const counter = agent(
    'counter',
    { offers: [Add], state: { count: 0, paused: false } },
    async (_, ctx) => {
      const next = { ...ctx.state, count: ctx.state.count + 1 };
      await gate(next);
      ctx.setState(next);
      return next;
    },
  );
  const app = await opened(fleet({ name: 'counts', agents: [counter] }), { home: newHome() });
  const access = {
    read: async (owner) =>
      (await app.host.read('flow', { table: 'state', prefix: `${owner}\n`, limit: 64 })).map(
        ({ value }) => value,
      ),
    replace: (request) => app.host.submit('flow', [{ ...request, key: '', run: 0 }]),
  };
  const add = () => app.call(Add, { key: 'a' });
  await add();
  return { access, add };
}

it('waits for a running handler, which would overwrite the update', async () => {
  let attempts = 0;
  const started = Promise.withResolvers();
  const { access, add } = await openCounter(
    ({ count }) => count === 2 && (started.resolve(), until(() => attempts > 1)),
  );
  const adding = add();
  await started.promise;

  await updateState(
    { ...access, replace: (request) => ((attempts += 1), access.replace(request)) },
    pause,
  );
  await adding;
  expect(await add()).toEqual({ count: 3, paused: true });
});

it('keeps what a handler has written since the state was read', async () => {
  const { access, add } = await openCounter();
  let interfering;
  await updateState(
    {
      ...access,
      replace: async (request) => (await (interfering ??= add()), access.replace(request)),
    },
    pause,
  );
  expect(await add()).toEqual({ count: 3, paused: true });
});
