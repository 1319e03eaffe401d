/** A running fleet has the alert rules of every host, with its own clock. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { HaltRegister, openOperator } from '../../src/runtime/embedded/index.ts';
import { runCli } from '../features/fleet/places.ts';
import { newHome, opened } from '../features/fleet/running-fleets.ts';

const PATIENCE = { timeout: 60_000, interval: 1000 };

it(
  'status shows an alert until a halt is acknowledged',
  { timeout: 180_000 },
  async ({ annotate }) => {
    await annotate('alerts are looked for every 10 s');
    const home = newHome();
    const idle = agent('idle', { inputs: [defineContract('job', Type.Null())] }, () => {});
    await opened(fleet({ name: 'desk', agents: [idle] }), { home });
    const operator = openOperator(join(home, 'operator.seed'));
    const register = new HaltRegister({ path: join(home, 'halt.db'), authority: operator.alone });
    onTestFinished(() => register.close());
    const readStatus = async () => (await runCli(['status', '--home', home])).out;

    register.enter({ who: 'warden that hangs' });
    const order = {
      scope: 'agent/7',
      kind: 'halt',
      level: 'HALTED',
      names: null,
      share: 0,
      by: operator.name,
    } as const;
    register.append({ ...order, reason: 'test', at: Date.now() }, operator.sign);
    await expect
      .poll(readStatus, PATIENCE)
      .toContain('a halt has not been acknowledged after 5 s (silent hosts: 1)');

    register.acknowledge({
      epoch: 1,
      who: 'warden that hangs',
      at: Date.now(),
      stopped: [],
      left: [],
      detail: '',
    });
    await expect.poll(readStatus, PATIENCE).not.toContain('halt-not-acknowledged');
  },
);
