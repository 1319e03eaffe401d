/** A live mesh has the alert rules of every host, with its own clock. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Desk, openMesh } from '../../src/entry/index.ts';
import { HaltRegister, openOperator } from '../../src/runtime/embedded/index.ts';
import { until } from '../support/poll.ts';
import { temporaryDirectory } from '../support/temporary.ts';

it('status shows an alert until a halt is acknowledged', async ({ annotate }) => {
  await annotate('alerts are looked for every 10 s');
  const home = temporaryDirectory('alerts');
  const mesh = await openMesh({ agents: 60, home });
  const operator = openOperator(join(home, 'operator.seed'));
  const register = new HaltRegister({ path: join(home, 'halt.db'), authority: operator.alone });
  const readStatus = async (): Promise<string> =>
    (await new Desk(mesh).answer({ verb: 'status' })).says.map(({ text }) => text).join('\n');
  try {
    register.enter({ who: 'warden that hangs' });
    const order = { scope: 'agent/7', kind: 'halt', level: 'HALTED', names: null, share: 0, by: operator.name } as const;
    register.append({ ...order, reason: 'test', at: Date.now() }, operator.sign);
    await until(() => mesh.alerts.length > 0, { what: 'somebody is told', timeout: 60_000 });
    expect(await readStatus()).toContain('halt-not-acknowledged: a halt has not been acknowledged after 5 s (silent hosts: 1)');
    register.acknowledge({ epoch: 1, who: 'warden that hangs', at: Date.now(), stopped: [], left: [], detail: '' });
    await until(() => mesh.alerts.length === 0, { what: 'it is over', timeout: 60_000 });
    expect(await readStatus()).not.toContain('alert');
  } finally {
    register.close();
    await mesh.close();
  }
});
