import { expect, it } from 'vitest';
import { agent, defineContract, Type } from '../../../../src/entry/index.ts';
import { until } from '../../../support/poll.ts';
import { flowHome } from './fixture.ts';

const Job = defineContract('job', Type.Object({ list: Type.String() }), { orderingKey: 'list' });
const Sent = defineContract('sent', Type.Null());

it.each([
  ['step "mail"', (ctx, effects) => ctx.step('mail', () => effects.push('mail'))],
  [`emit "${Sent.type}"`, (ctx) => ctx.emit(Sent, null)],
  ['setState', (ctx) => ctx.setState(1)],
])(
  'records that %s did not run if unawaited code starts it after the completion',
  async (what, use) => {
    const lookup = Promise.withResolvers();
    const effects = [];
    const events = [];
    const work = agent('work', { inputs: [Job], outputs: [Sent], state: 0 }, (_, ctx) => {
      void lookup.promise.then(() => use(ctx, effects));
    });
    const app = await flowHome().open(
      { agents: [work] },
      { onEvent: (event) => events.push(event) },
    );
    const { id } = await app.send(Job, { list: 'a' });
    await app.result(id);

    lookup.resolve();
    await until(() => events.some(({ kind }) => kind === 'too-late'), { interval: 5 });

    const detail = expect.stringContaining(`${what} did not run`);
    expect(events.filter(({ kind }) => kind === 'too-late')).toMatchObject([
      { agent: 'work', id, type: Job.type, detail },
    ]);
    expect(effects).toEqual([]);
  },
);
