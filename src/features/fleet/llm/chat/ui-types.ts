/** The chunks that a chat's page reads, and the parts of the message that it builds from them. */

export interface UiChunk {
  readonly type: string;
  readonly id?: string;
  readonly delta?: string;
  readonly text?: string;
  readonly toolCallId?: string;
  readonly toolName?: string;
  readonly approvalId?: string;
  readonly reason?: string;
  readonly [field: string]: unknown;
}

export type UiPart = Record<string, unknown> & { type: string; text?: string; state?: string };
