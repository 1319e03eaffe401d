/**
 * Signs and verifies decisions about messages that wait for approval. Any operator who may lift a
 * halt in a state directory may also approve messages there.
 */
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { canonicalJson, hex, utf8 } from '../../../../core/kernel/index.ts';
import {
  type HaltAuthority,
  HALTS_ONLY,
  signerRoles,
} from '../../../../core/protocol/halts/halt-order.ts';
import { verifyInContext } from '../../../../core/protocol/identity/keys.ts';
import type { Operator } from '../../../../runtime/embedded/halt/operator.ts';
import { HaltRegister, haltCrypto } from '../../../../runtime/embedded/halt/register.ts';
import type { ApprovalDecision } from '../core/approvals.ts';

export type Approvers = HaltAuthority['signers'];

/**
 * Reads the operators who may approve, from the halt file of a state directory. With `ofCluster`,
 * reads those of the cluster whose halts the directory follows. If there is no halt file yet and
 * `own` is given, the file is created with `own` as its only operator. Throws `HaltRecordError`.
 */
export function readApprovers(home: string, own?: Operator, ofCluster = false): Approvers {
  const register = new HaltRegister({
    path: join(home, 'halt.db'),
    ...(own === undefined ? { readOnly: true } : { authority: own.alone }),
  });
  try {
    const log = register.read();
    return approvingSigners(((ofCluster ? log.cluster : null) ?? log).authority);
  } finally {
    register.close();
  }
}

export function approvingSigners({ signers }: HaltAuthority): Approvers {
  return signers.filter(({ role }) => role !== HALTS_ONLY);
}

/**
 * Signs a decision. Its `by` field is `<name> (<key name>)`, where the name is `person` if given,
 * and otherwise the operator's role, or the login name if the role is the default `operator`.
 */
export function signDecision(
  fields: Omit<ApprovalDecision, 'by' | 'publicKey' | 'signature'>,
  operator: Operator,
  role: string,
  person?: string,
): ApprovalDecision {
  const signed = {
    ...fields,
    by: `${person ?? (role === 'operator' ? loginName() : role)} (${operator.name})`,
    publicKey: operator.publicKey,
  };
  return { ...signed, signature: hex(operator.key.sign('approval', utf8(canonicalJson(signed)))) };
}

/**
 * Why a well-formed decision is not authentic, or null if it is. Without `approvers` only the
 * signature is checked.
 */
export function findForgery(
  { signature, ...signed }: ApprovalDecision,
  approvers: Approvers | null,
): string | null {
  const { publicKey } = signed;
  if (
    !verifyInContext(
      'approval',
      utf8(canonicalJson(signed)),
      Buffer.from(signature, 'hex'),
      Buffer.from(publicKey, 'hex'),
      haltCrypto,
    )
  ) {
    return 'its signature is invalid';
  }
  const isOperator = approvers === null || signerRoles(approvers, publicKey).length > 0;
  return isOperator ? null : `its key ${publicKey.slice(0, 8)} does not belong to an operator`;
}

export function loginName(): string {
  try {
    return userInfo().username.slice(0, 100);
  } catch {
    return 'operator'; // a container's user may have no name
  }
}
