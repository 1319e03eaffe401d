import { expect, it, onTestFinished } from 'vitest';
import { createClient } from '../../../src/entry/client.ts';
import { scaled, SEED } from '../../seeds.ts';
import { startApi } from '../../surfaces/http/fixture.ts';
import { newHome } from './running-fleets.ts';
import { contracts } from './user-model-fleet.ts';
import { checkIsolation } from './user-model.ts';

const LONG = { timeout: 300_000 };
const WHY = 'runs a fleet four times, with a restart and an erasure';
const embedded = (home = newHome()) => ({ open: (definition) => definition.open({ home }) });

it.for(Array.from({ length: scaled(1, 20) }, (_, i) => `${SEED}/${i}`))(
  'what a user observes does not depend on other users (seed %s)',
  LONG,
  async (seed, { annotate }) => {
    await annotate(WHY);
    await checkIsolation(seed, embedded, scaled(1, 3));
  },
);

it(
  'a user who connects with a user token observes nothing that depends on other users',
  LONG,
  async ({ annotate }) => {
    await annotate(WHY);
    await checkIsolation(`${SEED}/token`, async () => {
      const api = await startApi();
      onTestFinished(() => api.close());
      const view = async (app, user) => {
        const { token } = await app.createUserToken({
          user,
          contracts: Object.values(contracts),
          signals: ['reply'],
          confirms: ['refund'],
        });
        const client = createClient({ url: api.origin, fleet: app.name, token });
        // A token cannot delay a message.
        const byType = (method) => (contract, data, options) =>
          options?.delayMs
            ? app.forUser(user)[method](contract, data, options)
            : client[method](contract.type, data, options);
        return { ...client, send: byType('send'), call: byType('call') };
      };
      return { ...embedded(api.home), view };
    });
  },
);

it('the isolation check detects a lookup that ignores the user', LONG, async ({ annotate }) => {
  await annotate(WHY);
  const view = (app, user) => ({ ...app.forUser(user), describe: (id) => app.describe(id) });
  await expect(checkIsolation('planted', () => ({ ...embedded(), view }), 0)).rejects.toThrow(
    'observes with the seed',
  );
});
