import { expect, it } from 'vitest';
import type { fleet } from '../../../core/contracts/index.ts';
import { GROWTH, Autoscaler } from './autoscaler.ts';
import { Roster } from './roster.ts';
import type { Turn } from './turn.ts';

const APP = 'host:r/app';

it('requests an emergency (SWAT) shard as soon as allowed when a need turns critical just after scaling up', () => {
  const roster = new Roster(APP, 60_000);
  const loop = new Autoscaler(APP, roster, GROWTH);
  const started: string[] = [];
  loop.lead({ token: 1, leads: true });
  for (let now = 0; now <= 20_000; now += 500) {
    const [status, load] = now <= GROWTH.fullMs ? ['overloaded', 2000] : ['active', 1000];
    roster.recordHeartbeat(APP, { name: 'app', kind: 'domain', capabilities: ['heal'], status, load } as fleet.ShardView, now);
    if (now === 2500) loop.observeNeed({ need_type: 'heal', urgency: 'critical' } as fleet.Needed, now);
    const send = ({ data }: { readonly data: fleet.Steered }): void => void started.push(`${now} ${data.start!.kind}`);
    loop.beat({ now, out: { send, audit() {} } } as unknown as Turn);
  }
  expect(started).toEqual(['2000 replica', '7000 swat']);
});
