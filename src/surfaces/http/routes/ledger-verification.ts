/**
 * The route that verifies every ledger of the state directory and its cluster. Concurrent requests
 * share one verification.
 */
import { type CombinedVerification, verifyEverything } from '../../../operations/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import { hideLogins } from '../../shared/surface.ts';
import type { ApiContext } from '../context.ts';
import { type Route, route } from '../route.ts';
import { Text } from './ledger-sources.ts';

const texts = (description: string) => Type.Array(Type.String(), { description });
/**
 * For each ledger, `sound` says that it verified, and `witnessed` is the number of entries that the
 * witness has countersigned.
 */
const Verification = Type.Object(
  {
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
  },
  { title: 'Verification' },
);

export const VERIFICATION_ROUTES: readonly Route[] = [
  route({
    id: 'verifyLedgers',
    method: 'GET',
    path: '/verification',
    summary: 'Verify every ledger, or join the verification that is in progress',
    role: 'viewer',
    response: Verification,
    async handle({ context }) {
      const shared = await context.shared('verification', () => ({
        running: null as ReturnType<typeof verify> | null,
      }));
      return (shared.running ??= verify(context).finally(() => (shared.running = null)));
    },
  }),
];

async function verify({
  deployments,
}: ApiContext): Promise<CombinedVerification & { readonly startedAt: number }> {
  const startedAt = Date.now();
  const verified = await verifyEverything(deployments);
  return { ...verified, startedAt, unchecked: verified.unchecked.map(hideLogins) };
}
