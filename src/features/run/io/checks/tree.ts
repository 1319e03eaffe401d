/** Read access to the files of a commit. */

export interface Tree {
  /** Paths in the commit, relative to the top, `/` between names. */
  readonly treeFiles: readonly string[];
  /** Text of a file in the commit; null when there is none. */
  readFile(path: string): Promise<string | null>;
}
