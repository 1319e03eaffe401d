/**
 * Finds new files in a change that look like leftovers, such as backups, logs or debugging scripts,
 * by their name or size.
 */
import type { work } from '../../../contracts/index.ts';
import { baseName, isLockFile, isTestData } from './file-roles.ts';
import type { Patch } from './patch.ts';

const MIB = 1024 * 1024;
/**
 * The size above which a new file needs review, because git keeps it forever. Icons, fonts and
 * screenshots are usually far smaller.
 */
const FILE_BYTES_MAX = MIB;
/** The total size above which the smaller new binary files need review. */
const BINARY_BYTES_MAX = 10 * MIB;

const SCRIPT = String.raw`\.([cm]?[jt]s|py|sh|rb)$`;
/** Descriptions of scratch files, with patterns for their lower-case paths. */
const SCRATCH: readonly (readonly [what: string, path: RegExp])[] = [
  [
    'a backup',
    /\.(orig|rej|bak|backup|old|save|sw[op])$|~$|[._-](bak|backup|orig)\d*\.\w+$|\.old\.\w+$| copy( \d+)?\.\w+$/,
  ],
  ['a log', /\.log(\.\d+)?$|(^|\/)nohup\.out$/],
  [
    'a temporary file',
    /\.(tmp|temp|pid)$|^(tmp|temp|scratch)\/|(^|\/)(\.ds_store|thumbs\.db)$|(^|\/)(tmp|scratch)\d*\.\w+$/,
  ],
  [
    'the output of a tool',
    /\.(pyc|prof|pprof|cpuprofile|heapsnapshot|hprof)$|(^|\/)(\.coverage|cover(age)?\.out|\.\w+_cache\/.*)$/,
  ],
  [
    'the output of a command',
    /^[\w-]+[_-](out|output|results?|errors?|log|stdout|stderr)\d*\.txt$|^[^/]*\.(out|diff|patch)$/,
  ],
  [
    'a script for debugging',
    new RegExp(
      String.raw`(^|\/)(debug[_-]\w*|repro(duce)?([_-][\w-]*)?|(tmp|temp|scratch)[_-][\w-]*)${SCRIPT}`,
    ),
  ],
  [
    'a script for debugging',
    new RegExp(
      String.raw`^(debug|temp|(check|verify|try|quick|manual|test)[_-](fix|bug|issue|test)\w*)${SCRIPT}`,
    ),
  ],
  [
    'a report on the work',
    /^(\w+[_-](summary|complete)|(fix|implementation|changes)[_-](notes|report|made))\.(md|txt)$/,
  ],
];
/**
 * The suffix of a possible copy. `parser_old.py` counts as one only if the change also touches
 * `parser.py`.
 */
const VARIANT = /[._-](old|new|copy|fixed|original)\d*(?=\.\w+$)/i;

export interface NewFiles {
  readonly files: readonly work.FileChange[];
  /** The sizes of the binary files in bytes, by path. */
  readonly sizes?: ReadonlyMap<string, number>;
  /** The text of the task. */
  readonly task?: string;
}

/**
 * Returns one message for each stray file. `isWanted` tells whether the task claims a file by its
 * exact name, which exempts the file. A file that only looks like a leftover by name is also exempt
 * if the task's text mentions it.
 */
export function strayFiles(
  { files, sizes, task = '' }: NewFiles,
  patch: Patch,
  isWanted: (path: string) => boolean,
): string[] {
  const bytes = new Map(sizes);
  for (const { path, text } of patch.added) {
    bytes.set(path, (bytes.get(path) ?? 0) + text.length + 1);
  }
  const changed = new Set(files.map(({ path }) => path));
  const added = files.filter(
    ({ path, status }) => status === 'added' && !isWanted(path) && !isLockFile(path),
  );

  const found: string[] = [];
  let binaryBytes = 0;
  for (const { path, binary } of added) {
    const size = bytes.get(path) ?? 0;
    if (size > FILE_BYTES_MAX) {
      found.push(`${path} is a new file of ${(size / MIB).toFixed(1)} MiB`);
    } else if (binary) {
      binaryBytes += size;
    }
  }
  if (binaryBytes > BINARY_BYTES_MAX) {
    found.push(`the new binary files have ${(binaryBytes / MIB).toFixed(1)} MiB together`);
  }

  let imports: string | undefined;
  for (const { path } of added) {
    const isCopy = VARIANT.test(path) && changed.has(path.replace(VARIANT, ''));
    const what = isCopy
      ? 'a copy'
      : SCRATCH.find(([, pattern]) => pattern.test(path.toLowerCase()))?.[0];
    if (what === undefined || task.includes(baseName(path))) continue;
    // Test data may be a sample of any kind of file, so only unmistakable leftovers count there.
    if (isTestData(path) && !/\.(orig|rej|bak|swp|pyc|DS_Store)$/.test(path)) continue;
    imports ??= patch.added
      .flatMap(({ text }) => (/\b(import|require|from|mod)\b/.test(text) ? text : []))
      .join('\n');
    if (!isImported(path, imports)) found.push(`${path} looks like ${what}`);
  }
  return found;
}

/** Whether the change imports this module, in which case it is not a leftover whatever its name. */
function isImported(path: string, imports: string): boolean {
  const stem = /^([\w-]+)\.([cm]?[jt]sx?|py|rs|rb)$/.exec(baseName(path))?.[1];
  return stem !== undefined && new RegExp(String.raw`[\s./'"]${stem}(?![\w-])`).test(imports);
}
