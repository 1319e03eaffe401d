import { expect, it } from 'vitest';
import { runFleet } from './fleet.ts';
import { drawFleet, FAULT_CLASSES, type FleetRequest } from './options.ts';
import { reproductionCommand, shrinkFleet } from './shrink.ts';

it('shrinks a failing scenario to the duration, agents and faults that it needs', () => {
  const seed = String(
    Array.from({ length: 100 }, (_, n) => n).find((n) =>
      drawFleet({ seed: String(n) }).incidents.some(({ kind }) => kind === 'partition'),
    ),
  );
  const cut = drawFleet({ seed }).incidents.findIndex(({ kind }) => kind === 'partition');
  const sound = runFleet(
    drawFleet({ seed, storm: 1, agents: 1, hosts: 2, without: FAULT_CLASSES }),
  );
  const run = (request: FleetRequest): typeof sound => {
    const { storm, agents, without, incidents } = drawFleet(request);
    const fails =
      storm >= 3000 && agents >= 20 && !without.includes('network') && incidents[cut]!.at >= 0;
    return {
      ...sound,
      violations: fails ? [{ checker: 'twice', detail: 'counted 2 times', at: 1 }] : [],
    };
  };
  const { request, result } = shrinkFleet({ seed }, run({ seed }), run);
  expect(result.violations).toHaveLength(1);
  expect(request).toMatchObject({ storm: 4500, agents: 37, only: [cut] });
  expect(FAULT_CLASSES.filter((each) => !request.without!.includes(each))).toEqual([
    'network',
    'partition',
  ]);
  expect(reproductionCommand(request)).toBe(
    `skein simulate --seed ${seed} --agents 37 --storm 4500 --without ${request.without!.join(',')} --only ${cut}`,
  );
});
