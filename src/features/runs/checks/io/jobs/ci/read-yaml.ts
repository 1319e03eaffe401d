/** Reads a YAML file of CI from a tree. */
import { parseAllDocuments } from 'yaml';
import { decodeText, EncodingError } from '../../../../../../core/kernel/decode-text.ts';
import { table, type Table } from '../../../../workspace/io/environment/install/files.ts';
import type { Tree } from '../../detection/tree.ts';

/** `header` is an earlier document of the file, such as GitLab's `spec`. */
export interface YamlFile {
  readonly header: Table;
  readonly content: Table;
}

const TEXT_MAX = 512 * 1024;
/** Pipelines share whole jobs through anchors, far more often than the parser's default allows. */
const ALIASES_MAX = 10_000;

/**
 * Returns a sentence if the file cannot be read. GitLab's `!reference [a, b]` becomes
 * `{ '!reference': [a, b] }`.
 */
export async function readYaml(tree: Tree, file: string): Promise<YamlFile | string> {
  let text: string | null;
  try {
    text = await tree.readFile(file, decodeText);
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
    return error.message;
  }
  if (text === null) return `${file} does not exist`;
  if (text.length > TEXT_MAX) return `${file} is larger than ${TEXT_MAX / 1024} KiB`;
  try {
    const reference = {
      tag: '!reference',
      collection: 'seq',
      resolve: (path: { toJSON(): unknown }) => ({ '!reference': path.toJSON() }),
    } as const;
    const documents = parseAllDocuments(text, {
      merge: true,
      uniqueKeys: false,
      logLevel: 'silent',
      customTags: [reference],
    });
    const [error] = documents.flatMap(({ errors }) => errors);
    if (error !== undefined) throw error;
    const values = documents.map((document) =>
      table(document.toJS({ maxAliasCount: ALIASES_MAX })),
    );
    // An anchor that contains itself would make every later walk endless.
    JSON.stringify(values);
    const [content = {}, header = {}] = values
      .filter((value) => Object.keys(value).length > 0)
      .toReversed();
    return { header, content };
  } catch (error) {
    return `${file} is not valid YAML: ${(error as Error).message.split('\n')[0]!.replace(/:$/, '')}`;
  }
}
