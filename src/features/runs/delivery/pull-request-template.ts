/**
 * Finds a repository's default pull request template, in the places where GitHub, Gitea and GitLab
 * look for it.
 */
import { decodeText, EncodingError } from '../../../core/kernel/decode-text.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import { git, type GitOptions, gitOk, repositoryAt } from '../workspace/io/repository/git.ts';
import { escapeMarkdown } from '../verdict/core/markdown-text.ts';

/**
 * GitHub rejects a description of more than 65,536 characters, and Skein's own text needs most of
 * them.
 */
const TEMPLATE_BYTES_MAX = 16 * 1024;
const GITLAB = '.gitlab/merge_request_templates/';
/** The directories that each forge searches, in its order. */
const DIRECTORIES = new Map([
  ['github', ['.github/', '', 'docs/']],
  ['gitea', ['', '.gitea/', '.github/']],
  ['gitlab', [GITLAB]],
]);
const ALL_DIRECTORIES = ['.gitea/', GITLAB, '.github/', '', 'docs/'];
const NAME = /^pull[_-]request[_-]template(?:\.(?:md|markdown|txt|ya?ml))?$/i;
const GITLAB_NAME = /^default\.md$/i;
const FRONT_MATTER = /^-{3,}[ \t]*\n((?:.*\n)*?)-{3,}[ \t]*(?:\n|$)/;
/**
 * A line that only GitLab's web form replaces with commit messages. Skein's description takes their
 * place.
 */
const COMMIT_VARIABLE = /^%\{(?:all_commits|co_authored_by|first_\w*commit\w*)\}[ \t]*$/gm;
const io = { exec: direct };

/**
 * Returns the default pull request template of a commit as Markdown, or null if it has none. The
 * directories of `forge` are searched first. A symbolic link is followed only within the commit's
 * tree. For a template that is too large or malformed, the result is a sentence that says so, which
 * the pull request then shows. Throws if the repository lacks the commit.
 */
export async function readPullRequestTemplate(
  repository: string,
  commit: string,
  forge?: string,
): Promise<string | null> {
  const { commonDir } = await repositoryAt(io, repository);
  const options = { cwd: commonDir, gitDir: commonDir };
  const directories = [...new Set([...(DIRECTORIES.get(forge ?? '') ?? []), ...ALL_DIRECTORIES])];
  const args = [
    'ls-tree',
    '-z',
    '--name-only',
    '--end-of-options',
    commit,
    ...directories.map((directory) => directory || '.'),
  ];
  const paths = (await gitOk(io, args, options)).split('\0');
  for (const directory of directories) {
    const name = directory === GITLAB ? GITLAB_NAME : NAME;
    for (const path of paths.filter(
      (each) => each.startsWith(directory) && name.test(each.slice(directory.length)),
    )) {
      const template = await readTemplate(options, commit, path);
      if (template !== null) return template.trim() === '' ? null : template.trim();
    }
  }
  return null;
}

/**
 * Returns null if the path is a directory, or a link that does not lead to a file of the commit.
 */
async function readTemplate(
  options: GitOptions,
  commit: string,
  path: string,
): Promise<string | null> {
  const found = await git(io, ['cat-file', '--batch-check', '--follow-symlinks'], {
    ...options,
    stdin: `${commit}:${path}\n`,
  });
  const [, blob, size] = /^(\w+) blob (\d+)\n/.exec(found.out) ?? [];
  if (blob === undefined) return null;
  const omitted = (why: string): string =>
    `The template ${escapeMarkdown(path)} is left out, because ${why}.`;
  if (Number(size) > TEMPLATE_BYTES_MAX) {
    return omitted(`it has ${size} bytes and the limit is ${TEMPLATE_BYTES_MAX}`);
  }
  let text: string;
  try {
    text = decodeText((await git(io, ['cat-file', 'blob', blob], options)).bytes, path).replaceAll(
      /\r\n?/g,
      '\n',
    );
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
    return omitted(`its line ${error.line} is not valid UTF-8: save it as UTF-8`);
  }
  if (/\.ya?ml$/i.test(path)) {
    return formAsMarkdown(await parseYaml(text)) ?? omitted('it is not a valid form');
  }
  // Text between two horizontal rules is not front matter, unless it is a YAML mapping with one of
  // Gitea's keys.
  const [frontMatter = '', yaml = ''] = FRONT_MATTER.exec(text) ?? [];
  const keys = frontMatter === '' ? [] : Object.keys(fields(await parseYaml(yaml)));
  const isFrontMatter = keys.some((key) =>
    /^(?:name|about|description|title|labels|assignees|ref)$/.test(key),
  );
  const body = isFrontMatter ? text.slice(frontMatter.length) : text;
  return path.startsWith(GITLAB) ? body.replace(COMMIT_VARIABLE, '') : body;
}

/**
 * Renders a Gitea form without answers: a heading for each field, with its default text or its
 * options.
 */
function formAsMarkdown(form: unknown): string | null {
  const { body } = fields(form);
  if (!Array.isArray(body)) return null;
  const sections = body.map(fields).flatMap(({ type, attributes }) => {
    const { label, value, options } = fields(attributes);
    if (type === 'markdown' || typeof label !== 'string') return [];
    const boxes = (Array.isArray(options) ? options : []).map(
      (option) => `- [ ] ${String(fields(option)['label'] ?? option)}`,
    );
    return `### ${label}\n\n${typeof value === 'string' ? value : boxes.join('\n')}`.trim();
  });
  return sections.join('\n\n');
}

async function parseYaml(text: string): Promise<unknown> {
  const { parse } = await import('yaml');
  try {
    return parse(text, { logLevel: 'error', schema: 'failsafe' });
  } catch {
    return null;
  }
}

function fields(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}
