/** Read-only access to the files of a commit, as used by check detection. */
import type { decodeText } from '../../../../../core/kernel/decode-text.ts';

export interface Tree {
  /** Paths relative to the repository root, separated by `/`. */
  readonly treeFiles: readonly string[];
  /**
   * Returns a file's text, or null if it does not exist. Pass `decodeText` for a configuration
   * file.
   */
  readFile(path: string, decode?: typeof decodeText): Promise<string | null>;
}
