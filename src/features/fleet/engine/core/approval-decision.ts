/** The types of an operator's decision about a message that a policy holds for approval. */

/** An operator's signed decision about one message. */
export interface ApprovalDecision {
  /** The id of the message. */
  readonly message: string;
  /** The SHA-256 of the message, in hex. */
  readonly hash: string;
  readonly decision: 'approve' | 'reject';
  /** The name of the person or role that decided, followed by the name of the key. */
  readonly by: string;
  readonly comment: string;
  /** Set if the end user and the model get the comment of this rejection. */
  readonly tellUser?: true;
  /** When it was signed, in milliseconds since the epoch. */
  readonly at: number;
  /** The operator's Ed25519 public key, in hex. */
  readonly publicKey: string;
  /** The signature over all other fields, in hex. */
  readonly signature: string;
}

/**
 * What the policy gate needs to know about a message for which approval was requested. `decision`
 * is null while it waits.
 */
export interface ApprovalState {
  readonly decision: ApprovalDecision | null;
}
