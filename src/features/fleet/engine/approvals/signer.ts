/**
 * Opens the operator key with which a caller signs an approval decision or a halt. If no key
 * exists, a temporary one is used, which works because a cluster accepts any key until it is
 * configured with a list of operators.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SkeinError } from '../../../../core/kernel/index.ts';
import {
  openOperator,
  type Operator,
  temporaryOperator,
} from '../../../../runtime/embedded/halt/operator.ts';

export type { Operator };

/**
 * Opens the key in `file`, or else that of the state directory `home`, or else a temporary one.
 * Throws `SkeinError`.
 */
export function openSigner(file: string | null, home: string | null): Operator {
  if (file !== null && !existsSync(file)) {
    throw new SkeinError('not-found', `key file ${file} does not exist`);
  }
  const path = file ?? (home === null ? null : join(home, 'operator.seed'));
  return path !== null && existsSync(path) ? openOperator(path) : temporaryOperator();
}
