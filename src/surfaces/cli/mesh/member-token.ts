/** `skein mesh token`, which creates a token for remote members. */
import { ProblemError } from '../../../platform/problem.ts';
import type { Pair } from '../../shared/flag-types.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { withFleet } from '../fleet/running-fleet.ts';

export function createMemberToken(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const members = flags.words.slice(1);
  const contracts = flags.all('contract');
  const labels = flags.values<Pair>('label');
  if (members.length === 0) {
    throw new ProblemError(
      usage(
        'skein mesh token needs the names of members, or a prefix',
        "skein mesh token 'sensor-*'",
      ).problem,
    );
  }
  const options = {
    members,
    contracts: contracts.length === 0 ? undefined : contracts,
    labels: labels.length === 0 ? undefined : Object.fromEntries(labels),
    ttlMs: flags.number('ttl') ?? undefined,
    grantMs: flags.number('grant') ?? undefined,
    leaseMs: flags.number('lease') ?? undefined,
  };
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const created = await connection.request({ op: 'create-member-token', options });
    emit(
      surface,
      json,
      { schema: 'skein.mesh-token.v1', fleet: connection.fleet.name, ...created },
      () => [
        created.token,
        `expires at ${new Date(created.expiresAt).toISOString()}`,
        ...(created.grantExpiresAt === undefined
          ? []
          : [
              `the keys that it enrols are admitted until ${new Date(created.grantExpiresAt).toISOString()}`,
            ]),
        `to revoke it: skein mesh revoke ${created.id}`,
      ],
    );
    return 0;
  });
}
