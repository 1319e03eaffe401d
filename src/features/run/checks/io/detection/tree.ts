/** Read-only access to the files of a commit, as used by check detection. */

export interface Tree {
  /** Paths relative to the repository root, separated by `/`. */
  readonly treeFiles: readonly string[];
  /** Returns a file's text, or null if it does not exist. */
  readFile(path: string): Promise<string | null>;
}
