/** Verifies every ledger with `skein verify --all`, in a process of its own, so that a fleet in this one keeps working. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Static } from 'typebox';
import type { ClusterLedgers, FleetLedgers } from '../../../operations/ledger/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import type { ApiContext } from '../context.ts';
import { ApiError } from '../errors.ts';
import type { Person } from '../person.ts';
import { type Route, route } from '../route.ts';
import { Text } from './ledger-sources.ts';

const texts = (description: string) => Type.Array(Type.String(), { description });
const Verification = Type.Object({
  result: Type.Enum(['verified', 'failed', 'incomplete']),
  startedAt: Type.Number(),
  ledgers: Type.Array(
    Type.Object({
      name: Type.String(),
      sound: Type.Boolean(),
      entries: Type.Integer(),
      witnessed: Type.Integer(),
      finding: Text,
    }),
  ),
  findings: texts('Changes that concern no listed ledger, such as a missing one'),
  unchecked: texts('What could not be checked'),
});
type Verification = Static<typeof Verification>;

export const VERIFICATION_ROUTES: readonly Route[] = [
  route({
    id: 'verifyLedgers',
    method: 'GET',
    path: '/verification',
    summary: 'Verify every ledger, or join the verification that is in progress',
    role: 'viewer',
    response: Verification,
    async handle({ context, person }) {
      const shared = await context.shared('verification', () => ({ running: null as Promise<Verification> | null }));
      return (shared.running ??= verify(context, person).finally(() => (shared.running = null)));
    },
  }),
];

async function verify(context: ApiContext, person: Person): Promise<Verification> {
  const all: Omit<Verification, 'result'> = { startedAt: Date.now(), ledgers: [], findings: [], unchecked: [] };
  const hasLocal = ['hosts', 'runs', 'mesh', 'witness'].some((name) => existsSync(join(context.home, name)));
  for (const flag of [...(hasLocal ? ['--local'] : []), ...(await context.clusterFleets()).map((fleet) => `--fleet=${fleet}`)]) {
    try {
      // oxlint-disable-next-line no-await-in-loop -- one process at a time
      const report = await context.command<FleetLedgers & Partial<ClusterLedgers>>(person, ['verify', '--all', flag]);
      const { ledgers, findings, unreached = [], uncheckedBlobs = 0, witnesses } = report;
      for (const { name, sound, entries, witnessed, finding } of ledgers)
        all.ledgers.push({ name, sound, entries, witnessed, finding });
      all.findings.push(...findings);
      all.unchecked.push(...unreached.map(({ problem }) => problem));
      if (uncheckedBlobs > 0) all.unchecked.push(`${uncheckedBlobs} encrypted blobs were not checked without the fleet's key`);
      if (witnesses?.every(({ problem }) => problem !== null) === true)
        all.unchecked.push('no witness was reached, so a ledger that was rewritten in the database is not detected');
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      all.unchecked.push(error.problem.detail);
    }
  }
  const hasFailed = all.findings.length > 0 || all.ledgers.some(({ sound }) => !sound);
  return { result: hasFailed ? 'failed' : all.unchecked.length > 0 ? 'incomplete' : 'verified', ...all };
}
