/**
 * Validates the statements of members and external agents, and verifies their signatures. Does no
 * I/O.
 */
import { hash, randomUUID } from 'node:crypto';
import {
  canonicalJson,
  checkOptions,
  errorMessage,
  is,
  type OptionRule,
  type OptionRules,
} from '../../../core/kernel/index.ts';
import { verifySignature } from '../../../runtime/embedded/store/ledger/host-key.ts';
import {
  ROTATIONS_MAX,
  type SignedStatement,
  type SigningContext,
  type Statement,
  STATEMENT_PREFIX,
} from './statement.ts';

/** A key has exactly one spelling, so that a revoked key cannot return under another. */
export const PUBLIC_KEY: RegExp = /^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/;

const aPublicKey = is.required(
  is.matching(PUBLIC_KEY, 'an Ed25519 public key: 32 bytes in base 64'),
);
const text = is.required(is.text);
const SIGNED: OptionRules = {
  key: aPublicKey,
  text: is.required(
    is.rule('well-formed text', (value) => typeof value === 'string' && value.isWellFormed()),
  ),
  signature: is.required(
    is.matching(/^[A-Za-z0-9+/]{86}==$/, 'an Ed25519 signature: 64 bytes in base 64'),
  ),
};
const CONTEXT = { fleet: text, id: text, contract: text, salt: text, digest: text };
const listOfTuples = (shape: string, ...types: readonly string[]): OptionRule =>
  is.required(
    is.listOf(
      is.rule(
        shape,
        (one) =>
          Array.isArray(one) &&
          one.length === types.length &&
          one.map((part) => typeof part).every((type, i) => type === types[i]),
      ),
      1,
    ),
  );
const STATEMENTS: Readonly<Record<Statement['type'], OptionRules>> = {
  possession: { fleet: text, nonce: text },
  rotation: { next: aPublicKey },
  answers: {
    ...CONTEXT,
    answers: listOfTuples('[call, member, hash]', 'number', 'string', 'string'),
  },
  commits: { ...CONTEXT, run: text, commits: listOfTuples('[member, at]', 'string', 'number') },
};

/** A statement is malformed, or does not show what its sender claims. */
export class SignatureError extends Error {}

/** A key whose holder has proved that it has the private key. */
export interface VerifiedKey {
  readonly key: string;
  /** The keys that were rotated to it, newest first. */
  readonly earlier: readonly string[];
  readonly isTemporary: boolean;
}

/**
 * Returns the statement, which must be of one of the `types`. The caller has to check whose key has
 * signed it.
 *
 * @throws SignatureError
 */
export function verifyStatement<T extends Statement['type']>(
  signed: unknown,
  ...types: readonly T[]
): Extract<Statement, { type: T }> {
  try {
    checkOptions('the signed statement', signed, SIGNED);
    const { key, text: json, signature } = signed as SignedStatement;
    if (
      !verifySignature(
        Buffer.from(key, 'base64'),
        Buffer.from(STATEMENT_PREFIX + json),
        Buffer.from(signature, 'base64'),
      )
    ) {
      throw new Error(`the signature was not made with the key ${key}`);
    }
    const statement = Object(JSON.parse(json)) as Statement;
    const rules = types.includes(statement.type as T) ? STATEMENTS[statement.type] : {};
    checkOptions('the statement', statement, { type: is.required(is.oneOf(...types)), ...rules });
    return statement as Extract<Statement, { type: T }>;
  } catch (error) {
    throw new SignatureError(errorMessage(error));
  }
}

/**
 * Verifies a `PresentedKey`: its statement, and its chain of rotations.
 *
 * @throws SignatureError
 */
export function verifyPresented<T extends Statement['type']>(
  presented: unknown,
  type: T,
): VerifiedKey & {
  readonly signed: SignedStatement;
  readonly statement: Extract<Statement, { type: T }>;
} {
  const {
    rotations = [],
    temporary = false,
    ...fields
  } = Object(presented) as Record<string, unknown>;
  const statement = verifyStatement(fields, type);
  const signed = fields as unknown as SignedStatement;
  if (
    !Array.isArray(rotations) ||
    rotations.length > ROTATIONS_MAX ||
    typeof temporary !== 'boolean'
  ) {
    throw new SignatureError(
      `"rotations" must be a list of at most ${ROTATIONS_MAX} statements, and "temporary" true or false`,
    );
  }
  const chain = [signed.key];
  for (const rotation of (rotations as SignedStatement[]).toReversed()) {
    if (
      verifyStatement(rotation, 'rotation').next !== chain.at(-1) ||
      chain.includes(rotation.key)
    ) {
      throw new SignatureError(`the rotations do not lead to the key ${signed.key}`);
    }
    chain.push(rotation.key);
  }
  return { key: signed.key, earlier: chain.slice(1), isTemporary: temporary, signed, statement };
}

/** Creates the context for one request, with a new salt. */
export function signingContext(
  fleet: string,
  id: string,
  contract: string,
  data: unknown,
): SigningContext {
  const salt = randomUUID();
  return { fleet, id, contract, salt, digest: textHash(salt, canonicalJson(data ?? null)) };
}

/** @throws SignatureError if the statement is about another request. */
export function requireContext(statement: SigningContext, expected: SigningContext): void {
  for (const field of ['fleet', 'id', 'contract', 'salt', 'digest'] as const) {
    if (statement[field] !== expected[field]) {
      throw new SignatureError(`the statement's "${field}" is not that of the request`);
    }
  }
}

export function textHash(salt: string, json: string | Uint8Array): string {
  return hash(
    'sha256',
    typeof json === 'string' ? salt + json : Buffer.concat([Buffer.from(salt), json]),
  );
}
