/** The key with which a caller signs a decision or a halt. Until a cluster's operators are named, any key will do there. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SkeinError } from '../../core/kernel/index.ts';
import { openOperator, type Operator, temporaryOperator } from '../../runtime/embedded/halt/operator.ts';

export type { Operator };

/** The key in `file`, else that of the state directory, else a new one. Throws `SkeinError`. */
export function openSigner(file: string | null, home: string | null): Operator {
  if (file !== null && !existsSync(file)) throw new SkeinError('not-found', `key file ${file} does not exist`);
  const path = file ?? (home === null ? null : join(home, 'operator.seed'));
  return path !== null && existsSync(path) ? openOperator(path) : temporaryOperator();
}
