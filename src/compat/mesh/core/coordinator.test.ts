import { expect, test } from 'vitest';
import type { mesh } from '../../../core/contracts/index.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { Coordinator } from './coordinator.ts';
import { MeshPlacement } from './placement.ts';
import { Restores } from './restores.ts';

const places = new MeshPlacement({
  shape: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 30 },
  root: 'host:m/root',
  regions: ['host:m/root'],
  hosts: ['host:m/1'],
});
const { topology } = places;
const sensors = (coordinator: Coordinator): number => coordinator.registry.capable([{ capability: 'sensor' }]).length;

test('the exclusion of an agent class applies to new agents and survives a restart until it is lifted', () => {
  const records = new Map<string, readonly [table: string, key: string, value: Json]>();
  const out = {
    put: (table: string, key: string, value: Json | null) =>
      value === null ? records.delete(`${table}/${key}`) : records.set(`${table}/${key}`, [table, key, value]),
  } as unknown as Effects;
  const started = (): Coordinator => {
    const coordinator = new Coordinator(places, 0, () => false);
    for (const record of records.values()) coordinator.load(...record);
    for (let agent = 0; agent < topology.agents; agent++) coordinator.registry.recordHeartbeat(agent, 1);
    return coordinator;
  };
  const say = (coordinator: Coordinator, action: mesh.Operate['action']): unknown =>
    coordinator.operate({ action, target: 'class/E', capability: 'sensor', by: 'ada' }, 1, out);

  const coordinator = started();
  const all = sensors(coordinator);
  expect(all).toBeGreaterThan(0);
  say(coordinator, 'exclude');
  const first = topology.agents;
  topology.add(30, 4, 'new');
  places.changed();
  coordinator.registerAgents(first, 1);
  for (let agent = first; agent < topology.agents; agent++) coordinator.registry.recordHeartbeat(agent, 1);
  expect(sensors(coordinator)).toBe(0);
  expect(sensors(started())).toBe(0);
  expect(started().excluded).toEqual(['E from sensor']);
  say(coordinator, 'include');
  expect(coordinator.excluded).toEqual([]);
  expect(sensors(coordinator)).toBe(all + 30);
  expect(sensors(started())).toBe(all + 30);
});

test('a request to restore more agents than one message holds reaches all of them', () => {
  const large = new MeshPlacement({
    shape: { sectors: 1, clustersPerSector: 70, agentsPerCluster: 30 },
    root: 'host:m/root',
    regions: ['host:m/root'],
    hosts: ['host:m/1'],
  });
  const agents = Array.from({ length: 2100 }, (_, agent) => agent);
  const region = { places: large, agents: [], registry: { state: [], context: [] }, me: 0, nextId: () => 1 };
  const sent: mesh.Restore[] = [];
  const out = { send: ({ data }: { data: mesh.Restore }) => sent.push(data) } as unknown as Effects;
  new Restores(region as never).request(agents, false, 1, out);
  expect(sent.map((one) => one.agents.length)).toEqual([1024, 1024, 52]);
  expect(sent.flatMap((one) => one.agents)).toEqual(agents);
});
