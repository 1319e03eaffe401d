/** Reports for `skein doctor` how much of an encrypted fleet's data is still in plain text. */
import { plural } from '../../../core/kernel/plural.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { CheckClusterOptions } from '../../../features/fleet/cluster/checks.ts';
import { connectCluster } from '../../../features/fleet/cluster/client.ts';
import { countPlainValues } from '../../../features/fleet/cluster/security/encrypt-stored.ts';
import type { Finding } from '../../../operations/repo/index.ts';

const about = 'plain text';

export async function examineEncryption(
  options: CheckClusterOptions,
  fleet: string,
): Promise<Finding[]> {
  try {
    const link = await connectCluster({ ...options, fleet });
    try {
      const { databases, unreached } = await link.stores();
      const left = unreached.map(({ region }) => `an unknown amount in the region ${region}`);
      for (const database of databases) {
        const counts = Array.from(
          await countPlainValues(database, fleet),
          ([table, count]) => `${plural(count, 'value')} in ${table}`,
        );
        if (counts.length > 0) left.push(`up to ${counts.join(', ')} at ${database.name}`);
      }
      if (left.length === 0) {
        return [
          {
            about,
            state: 'fit',
            what: `the fleet ${fleet} has no rows left from before its key`,
            next: '',
          },
        ];
      }
      const next = 'keep the nodes running: they encrypt it in the background';
      return [
        {
          about,
          state: 'less',
          what: `not yet encrypted in the fleet ${fleet}: ${left.join('; ')}`,
          next,
        },
      ];
    } finally {
      await link.close();
    }
  } catch (error) {
    return [
      {
        about,
        state: 'less',
        what: `the plain rows of the fleet ${fleet} cannot be counted: ${errorMessage(error)}`,
        next: '',
      },
    ];
  }
}
