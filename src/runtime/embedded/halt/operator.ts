/**
 * The operator's signing key, used for halt orders and membership. It is either a seed file
 * readable only by its owner, generated on first use, or a personal key in PEM. By default a
 * repository has one operator, whose signature alone can halt and resume.
 */
import { randomBytes } from 'node:crypto';
import type {
  HaltAuthority,
  HaltLog,
  HaltOrder,
  HaltSignature,
  Signer,
} from '../../../core/protocol/index.ts';
import { HALTS_ONLY, signerRoles, signHaltOrder } from '../../../core/protocol/halts/halt-order.ts';
import { SeedSigner } from '../../../core/protocol/identity/keys.ts';
import { hex, utf8 } from '../../../core/kernel/index.ts';
import { nodeCrypto } from '../crypto/node-crypto.ts';
import { openSeed } from '../keys.ts';
import { type AskPassphrase, isPem, openPersonalKey } from '../personal-key.ts';

export interface Operator {
  readonly name: string;
  readonly publicKey: string;
  /**
   * A list of authorized signers that contains only this operator, for creating a new log of halt
   * orders.
   */
  readonly alone: HaltAuthority;
  /**
   * Signs an order in the role that this key has in the log. If the key has several roles, it uses
   * one that has not confirmed the order yet.
   */
  readonly sign: (order: HaltOrder, log: HaltLog) => readonly HaltSignature[];
  /** The signer that admits members to this repository's realms. */
  readonly key: Signer;
  /**
   * A 32-byte secret derived from the key. It encrypts data that hosts store where others could
   * read it.
   */
  readonly secret: Uint8Array;
}

const primitives = nodeCrypto(() => {
  throw new Error('an operator has no session codes');
});

/** Opens the operator's key file, creating a seed if there is none. Throws `KeysError`. */
export function openOperator(keyFile: string, ask?: AskPassphrase): Operator {
  return operatorFromSeed(
    isPem(keyFile)
      ? Uint8Array.from(
          Buffer.from(openPersonalKey(keyFile, ask).export({ format: 'jwk' }).d!, 'base64url'),
        )
      : openSeed(keyFile, 'the operator', primitives),
  );
}

/** Creates a throwaway operator for one command, on a machine that has no state directory. */
export function temporaryOperator(): Operator {
  return operatorFromSeed(Uint8Array.from(randomBytes(32)));
}

function operatorFromSeed(seed: Uint8Array): Operator {
  const key = new SeedSigner(seed, primitives);
  const secret = primitives.derive(seed, new Uint8Array(0), utf8('skein/operator-secret/1'), 32);
  seed.fill(0);
  const publicKey = hex(key.publicKey);
  return {
    name: `operator:local/${publicKey.slice(0, 8)}`,
    publicKey,
    alone: { signers: [{ role: 'operator', publicKey }], resumeNeeds: 1 },
    key,
    secret,
    sign: (order, log) => [signHaltOrder(order, roleFor(order, log, publicKey), key)],
  };
}

/**
 * Chooses the role to sign in. Two kinds of order need confirmations from several roles: a resume
 * of the halt with the epoch `names`, and a change of the operators to `authority`. The role
 * `HALTS_ONLY` cannot confirm either.
 */
function roleFor({ names, authority, at }: HaltOrder, log: HaltLog, publicKey: string): string {
  const ownRoles = signerRoles(log.authority.signers, publicKey);
  const { roles } =
    authority === undefined ? log.confirmed(names ?? 0, at) : log.confirmedOperators(authority, at);
  const confirmingRoles = ownRoles.filter((role) => role !== HALTS_ONLY);
  return (
    confirmingRoles.find((role) => !roles.includes(role)) ??
    confirmingRoles[0] ??
    ownRoles[0] ??
    'operator'
  );
}
