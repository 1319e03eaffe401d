/**
 * An operator: a key in a file for its owner alone, drawn when it is first needed, or a person's own in PEM. By default a repository
 * has one, which halts and resumes by itself, m = n = 1. Never shows its secret.
 */
import { randomBytes } from 'node:crypto';
import type { HaltAuthority, HaltLog, HaltOrder, HaltSignature, Signer } from '../../../core/protocol/index.ts';
import { HALTS_ONLY, rolesOf, signHaltOrder } from '../../../core/protocol/halt-order.ts';
import { SeedSigner } from '../../../core/protocol/keys.ts';
import { hex, utf8 } from '../../../core/kernel/index.ts';
import { nodeCrypto } from '../crypto/node-crypto.ts';
import { openSeed } from '../keys.ts';
import { type AskPassphrase, isPem, openPersonalKey } from '../personal-key.ts';

export interface Operator {
  readonly name: string;
  readonly publicKey: string;
  /** The authority of a repository that has only this one. */
  readonly alone: HaltAuthority;
  /** In the role that this key has there; of several in one that nobody has confirmed with yet. */
  readonly sign: (order: HaltOrder, log: HaltLog) => readonly HaltSignature[];
  /** Lets members into the realms of this repository. */
  readonly key: Signer;
  /** 32 bytes that only holders of this key have: seals what hosts leave where others could read it. */
  readonly secret: Uint8Array;
}

const primitives = nodeCrypto(() => {
  throw new Error('an operator has no session codes');
});

/** Throws `KeysError`. */
export function openOperator(keyFile: string, ask?: AskPassphrase): Operator {
  return operatorOf(
    isPem(keyFile)
      ? Uint8Array.from(Buffer.from(openPersonalKey(keyFile, ask).export({ format: 'jwk' }).d!, 'base64url'))
      : openSeed(keyFile, 'the operator', primitives),
  );
}

/** A key for one command, on a machine that has no state directory. */
export function temporaryOperator(): Operator {
  return operatorOf(Uint8Array.from(randomBytes(32)));
}

function operatorOf(seed: Uint8Array): Operator {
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

function roleFor({ names, authority, at }: HaltOrder, log: HaltLog, publicKey: string): string {
  const held = rolesOf(log.authority.signers, publicKey);
  const { roles } = authority === undefined ? log.confirmed(names ?? 0, at) : log.confirmedOperators(authority, at);
  const counting = held.filter((role) => role !== HALTS_ONLY);
  return counting.find((role) => !roles.includes(role)) ?? counting[0] ?? held[0] ?? 'operator';
}
