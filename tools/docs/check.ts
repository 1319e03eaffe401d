/** The checks behind tools/docs.ts: documents and the paths that exist in, findings out. */
import { posix } from 'node:path';
import type { Finding, RepositoryFile } from '../tidy/files.ts';

/**
 * Written above an example: `<!-- tested by: test/x.test.ts -->` or `<!-- not executed: why -->`.
 */
const MARK = /^<!-- (tested by|not executed): (.+?) -->$/;
const EXAMPLE = /^```(sh|bash|shell|ts|typescript)\b/;
/** A measured figure: a number with a unit of time, rate, ratio or share. */
const FIGURE = /(?<![\w.-])\d[\d.,]*\s?(?:ms|µs|us|ns|s|seconds|x|times|×|%|MB\/s|\/s)(?![\w-])/;
const EVIDENCE = /\]\(docs\/performance\.md/;
/** What the package ships; `files` in package.json has the same list. */
const SHIPPED =
  /^(?:(?:docs|examples|schema)(?:\/|$)(?!.*\.test\.ts$)|(?:README|CHANGELOG)\.md$|LICENSE$)/;
/**
 * A path of this repository in code font. Guides also name the reader's own `src/` and `test/`, so
 * only folders of ours count.
 */
const OWN_PATH =
  /`((?:src|test)\/(?:core|features|operations|platform|runtime|surfaces|kernel|structures|protocol|ports|contracts|trust|host|governance|budget|chaos|real|packed|manual|tools)\/[\w./-]*|(?:tools|bench)\/[\w./-]+\.ts)`/g;
const INDEXES: Readonly<Record<string, RegExp>> = {
  'docs/README.md': /^docs\/(?!README).*\.md$/,
  'design/README.md': /^design\/(?!decisions\/\d|README).*\.md$/,
  'design/decisions/README.md': /^design\/decisions\/\d.*\.md$/,
};

export function checkDocuments(files: readonly RepositoryFile[]): readonly Finding[] {
  const paths = new Set(files.map((file) => file.path));
  for (const { path } of files) {
    for (let up = posix.dirname(path); up !== '.'; up = posix.dirname(up)) paths.add(up);
  }
  const documents = files.filter(
    (file) => file.path.endsWith('.md') && !file.path.startsWith('test/fixtures/'),
  );
  return documents.flatMap((file) => [
    ...links(file, paths, files),
    ...examples(file, paths),
    ...(file.path === 'README.md' ? figures(file) : []),
    ...ownPaths(file, paths),
    ...unlisted(file, paths),
    ...(file.path === 'design/invariants.md' ? invariants(file) : []),
  ]);
}

/** Lines of prose with their numbers; fenced blocks left out. */
function prose(file: RepositoryFile): readonly { readonly text: string; readonly line: number }[] {
  let fenced = false;
  return file.text.split('\n').flatMap((text, i) => {
    const fence = text.trimStart().startsWith('```');
    if (fence) fenced = !fenced;
    return fenced || fence ? [] : [{ text, line: i + 1 }];
  });
}

function anchorsOf(file: RepositoryFile): ReadonlySet<string> {
  const anchors = new Set<string>();
  for (const { text } of prose(file)) {
    const heading = /^#{1,6}\s+(.*)$/.exec(text)?.[1];
    if (heading !== undefined) anchors.add(anchorOf(heading));
  }
  return anchors;
}

/** The anchor that GitHub gives a heading. */
export function anchorOf(heading: string): string {
  const words = heading
    .replaceAll(/`|\*|\[([^\]]*)\]\([^)]*\)/g, '$1')
    .trim()
    .toLowerCase();
  return words.replaceAll(/[^\p{L}\p{N}\s_-]/gu, '').replaceAll(/\s/g, '-');
}

function links(
  file: RepositoryFile,
  paths: ReadonlySet<string>,
  files: readonly RepositoryFile[],
): readonly Finding[] {
  return prose(file).flatMap(({ text, line }) =>
    [...text.replaceAll(/`[^`]*`/g, '').matchAll(/\]\(([^)\s]+)(?:\s+"[^"]*")?\)/g)].flatMap(
      (match): Finding[] => {
        const target = match[1]!;
        if (/^[a-z][a-z+.-]*:/i.test(target)) return []; // an address on the web
        const [path = '', anchor] = target.split('#');
        const resolved =
          path === ''
            ? file.path
            : posix
                .normalize(posix.join(posix.dirname(file.path), decodeURI(path)))
                .replace(/\/$/, '');
        if (!paths.has(resolved)) {
          return [file.finding(line, `${target} does not exist: fix or remove the link`)];
        }
        if (SHIPPED.test(file.path) && !SHIPPED.test(resolved)) {
          return [
            file.finding(
              line,
              `${target} is not in the package: name it in code font instead of linking to it`,
            ),
          ];
        }
        const page = files.find((each) => each.path === resolved);
        if (
          anchor === undefined ||
          page === undefined ||
          !resolved.endsWith('.md') ||
          anchorsOf(page).has(anchor)
        ) {
          return [];
        }
        return [file.finding(line, `${resolved} has no heading #${anchor}: fix the link`)];
      },
    ),
  );
}

function examples(file: RepositoryFile, paths: ReadonlySet<string>): readonly Finding[] {
  const lines = file.text.split('\n');
  return lines.flatMap((text, i): Finding[] => {
    if (!EXAMPLE.test(text)) return [];
    const above = lines.slice(0, i).findLast((each) => each.trim() !== '') ?? '';
    const mark = MARK.exec(above.trim());
    if (mark === null) {
      return [
        file.finding(
          i + 1,
          'an example that no test executes: write <!-- tested by: path --> or <!-- not executed: why --> above it',
        ),
      ];
    }
    const missing =
      mark[1] === 'tested by' ? mark[2]!.split(/,\s*/).filter((path) => !paths.has(path)) : [];
    return missing.map((path) =>
      file.finding(i + 1, `the example is said to be tested by ${path}, which does not exist`),
    );
  });
}

function figures(file: RepositoryFile): readonly Finding[] {
  const paragraphs: { text: string; line: number }[] = [];
  let last = -1;
  for (const { text, line } of prose(file)) {
    const joins = text.trim() !== '' && line === last + 1 && !/^\s*([-*|#]|\d+\.)/.test(text);
    if (joins && paragraphs.length > 0) paragraphs.at(-1)!.text += ` ${text}`;
    else paragraphs.push({ text, line });
    last = text.trim() === '' ? -1 : line;
  }
  return paragraphs.flatMap(({ text, line }) => {
    const figure = FIGURE.exec(text.replaceAll(/`[^`]*`/g, ''));
    if (figure === null || EVIDENCE.test(text)) return [];
    return [
      file.finding(
        line,
        `"${figure[0]}" is a figure without its method: link to docs/performance.md in the same paragraph, or drop it`,
      ),
    ];
  });
}

function ownPaths(file: RepositoryFile, paths: ReadonlySet<string>): readonly Finding[] {
  return prose(file).flatMap(({ text, line }) =>
    [...text.matchAll(OWN_PATH)]
      .filter(([, path]) => !paths.has(path!.replace(/\/$/, '')))
      .map(([, path]) => file.finding(line, `${path} does not exist: correct the path`)),
  );
}

function unlisted(file: RepositoryFile, paths: ReadonlySet<string>): readonly Finding[] {
  return [...paths]
    .filter(
      (path) =>
        INDEXES[file.path]?.test(path) &&
        !file.text.includes(`](${posix.relative(posix.dirname(file.path), path)})`),
    )
    .map((path) => file.finding(1, `${path} is missing from this index: add a link`));
}

function invariants(file: RepositoryFile): readonly Finding[] {
  return prose(file)
    .filter(({ text }) => /^\| (?!Invariant \|)/.test(text) && !/\.test\.ts`/.test(text))
    .map(({ line }) =>
      file.finding(line, 'this invariant names no test that would catch a violation'),
    );
}
