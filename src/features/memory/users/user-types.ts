/** The types of the memory API for one end user. */
import type { memoryMetadata } from '../../../core/contracts/index.ts';

/** One memory of a user. Times are ISO 8601. */
export interface MemoryItem {
  readonly id: string;
  readonly text: string;
  readonly metadata: memoryMetadata.Metadata;
  readonly createdAt: string;
  readonly updatedAt: string;
  /** When the fact stopped or stops being true, for example because a later one has replaced it. */
  readonly validTo?: string;
  /** Present if it is hidden from searches. */
  readonly archived?: true;
}

/** An entry of a memory's history, with the text and metadata that the memory had afterwards. */
export interface MemoryChange extends Pick<MemoryItem, 'text' | 'metadata'> {
  /** `ended`: the fact stopped being true. */
  readonly event: 'added' | 'updated' | 'ended';
  /** ISO 8601. */
  readonly at: string;
}

/**
 * A message in the format of the AI SDK or of OpenAI's Chat Completions. Only the text of `user`
 * and `assistant` is used.
 */
export interface ConversationMessage {
  readonly role: string;
  readonly content?: string | readonly { readonly type: string; readonly text?: string }[] | null;
}

/** The options of `add`. */
export interface AddMemoryOptions {
  /** Stored with each memory that the call adds. */
  readonly metadata?: memoryMetadata.Metadata;
  /**
   * A language model of the AI SDK that supports structured output. It extracts the lasting facts,
   * and only those are stored.
   */
  readonly model?: string | { readonly modelId: string };
  /**
   * Replaces the description of what to extract, and must explain the fields `text`, `subject`,
   * `value` and `since`.
   */
  readonly instructions?: string;
  /** Aborts the model call. */
  readonly signal?: AbortSignal;
}

/** The options of `search`. */
export interface SearchMemoryOptions {
  /** Applies before the limit. */
  readonly filter?: memoryMetadata.MetadataFilter;
  /** 1 to 100. Default: 20. */
  readonly limit?: number;
}

/** The options of `list`. */
export interface ListMemoryOptions {
  /** Applies before the limit. */
  readonly filter?: memoryMetadata.MetadataFilter;
  /** The size of the page. Default: 100. */
  readonly limit?: number;
  /** The `next` of the previous page. Default: the first page. */
  readonly cursor?: string | null | undefined;
  /** Also lists archived memories, and facts that have ended. Default: false. */
  readonly all?: boolean;
}

/**
 * The memories of one end user. The id of any other memory is not found: `get` returns null, and
 * the other methods throw `MemoryRefused` with the reason `not-found`. Invalid arguments throw
 * `InvalidOptionError`.
 */
export interface UserMemory {
  /**
   * Stores a text, or each message of a conversation, and returns the new memories. With a `model`,
   * it stores the facts that the model finds instead: a fact that has changed ends the earlier one,
   * and one that the user asks to forget is erased.
   *
   * @throws MemoryRefused if a `model` is given during a halt, or for a fleet's memory, whose
   *   budget would not cover the call.
   */
  add(
    input: string | readonly ConversationMessage[],
    options?: AddMemoryOptions,
  ): Promise<MemoryItem[]>;
  /** Returns the best matches, best first. `gaps` explains why the result may be incomplete. */
  search(
    query: string,
    options?: SearchMemoryOptions,
  ): Promise<{ memories: MemoryItem[]; gaps: string[] }>;
  get(id: string): Promise<MemoryItem | null>;
  /**
   * Returns a page, the most recently added first. `next` is null on the last. Writes between pages
   * repeat or skip nothing.
   */
  list(options?: ListMemoryOptions): Promise<{ memories: MemoryItem[]; next: string | null }>;
  /** Replaces the text, the whole metadata, or both. A string is the new text. */
  update(
    id: string,
    change: string | Partial<Pick<MemoryItem, 'text' | 'metadata'>>,
  ): Promise<MemoryItem>;
  /** Erases a memory and its history from the files. */
  delete(id: string): Promise<void>;
  /** Erases all of the user's memories. */
  deleteAll(): Promise<{ deleted: number }>;
  /** Returns a memory's changes, oldest first. */
  history(id: string): Promise<MemoryChange[]>;
}

/** The end user, and the agent that acts for them. */
export interface UserCaller {
  readonly agent: string;
  readonly user: string;
}
