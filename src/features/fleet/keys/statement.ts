/**
 * The statements that members and external agents sign with their own Ed25519 keys.
 * design/formats/member-statements.md describes the format. It uses no API of Node.
 */

/**
 * Precedes the text in the signed bytes, so that a statement's signature is valid for nothing else
 * (domain separation).
 */
export const STATEMENT_PREFIX = 'skein member statement 1\n';

/**
 * What a statement is about. The fleet chooses a new `salt` for each request, so a statement is
 * valid for only that request.
 */
export interface SigningContext {
  readonly fleet: string;
  /** The id of the action or gather, or of the message that an external agent handles. */
  readonly id: string;
  readonly contract: string;
  readonly salt: string;
  /** The salted hash of the request's data. */
  readonly digest: string;
}

/** The fields that a request has in addition, for a signer. */
export type RequestFields = Pick<SigningContext, 'fleet' | 'salt' | 'digest'>;

export interface AnswersStatement extends SigningContext {
  readonly type: 'answers';
  readonly answers: readonly (readonly [call: number, member: string, sha256: string])[];
}

export interface CommitsStatement extends SigningContext {
  readonly type: 'commits';
  readonly run: string;
  readonly commits: readonly (readonly [member: string, at: number])[];
}

export type Statement =
  | AnswersStatement
  | CommitsStatement
  | { readonly type: 'possession'; readonly fleet: string; readonly nonce: string }
  | { readonly type: 'rotation'; readonly next: string };

/** A statement as JSON `text`, with the public key and the signature in base 64. */
export interface SignedStatement {
  readonly key: string;
  readonly text: string;
  readonly signature: string;
}

/** A statement with which a signer also presents its key to the fleet. */
export interface PresentedKey extends SignedStatement {
  /** The `rotation` statements of the earlier keys that lead to this one, oldest first. */
  readonly rotations?: readonly SignedStatement[];
  /** Set if the signer does not store the key, and so has another one after a restart. */
  readonly temporary?: boolean;
}

/** The most rotations that a signer presents. */
export const ROTATIONS_MAX = 12;
