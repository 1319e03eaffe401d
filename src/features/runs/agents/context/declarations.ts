/**
 * Finds the main declarations of a source file, with line patterns instead of a parser. These are a
 * module's exports or top-level definitions, and the methods of its types. They are used in agents'
 * prompts, so a signature ends before the body or value, and includes none of the file's data.
 */
export interface Declaration {
  readonly name: string;
  readonly signature: string;
  /** True for a method, which the repository map leaves out. */
  readonly isMember: boolean;
}

interface Language {
  readonly files: RegExp;
  /** Patterns for top-level declarations. The first group captures the name. */
  readonly top: readonly RegExp[];
  readonly member?: RegExp;
}

const LINE_CHARS_MAX = 400; // longer lines are generated or minified
const SIGNATURE_CHARS_MAX = 240;
const SIGNATURE_LINES_MAX = 20;
const KEYWORD =
  /^(?:if|else|for|while|switch|catch|return|function|await|new|throw|sizeof|super|defined)$/;

/**
 * Matches a string literal, with any `=` before it. The apostrophe of a Rust lifetime, as in `&'a`,
 * is not taken as the start of a string.
 */
const QUOTED = /(=\s*[a-z]?|)(["`]|(?<!&)'(?!\w+[>,:][ ('>]))((?:\\.|(?!\2)[^\\\n])*)\2/g;
const SCRIPT_KIND = String.raw`(?:function\*?|class|interface|type|enum|namespace)`;
const JVM_MODIFIERS = String.raw`(?:(?:public|internal|protected|open|abstract|final|sealed|static|data|partial|case|enum|inline|suspend|override|async|readonly) )*`;
const LANGUAGES: readonly Language[] = [
  {
    files: /\.(?:[cm]?[jt]sx?|vue|svelte)$/,
    top: [
      new RegExp(
        String.raw`^export (?:(?:default|declare|abstract|async) )*(?:const enum|${SCRIPT_KIND}|const|let|var) \*?([\p{L}\p{N}_$]+)`,
        'u',
      ),
      /^(?:module\.)?exports\.([\w$]+) ?=/,
    ],
    member:
      /^(?: {2}| {4}|\t)(?:(?:public|static|async|get|set|override) )*([a-zA-Z$][\w$]*)(?:<[^(]*>)?\(/,
  },
  {
    files: /\.pyi?$/,
    top: [/^(?:async def|def|class) (\p{L}[\p{L}\p{N}_]*)/u, /^([A-Z][A-Z0-9_]+)(?:: [^=]+)? = /],
    member: /^(?: {4}|\t)(?:async )?def (__init__|[a-zA-Z]\w*)/,
  },
  {
    files: /\.go$/,
    top: [/^(?:func|type|var|const) ([A-Z]\w*|main\b)/],
    member: /^func \([^)]*\) ([A-Z]\w*)/,
  },
  {
    files: /\.rs$/,
    top: [
      /^pub(?:\(\w+\))? (?:(?:async|unsafe|const|extern "C") )*(?:fn|struct|enum|trait|type|mod|const|static|union) (\w+)/,
    ],
    member: /^ {4}pub(?:\(\w+\))? (?:(?:async|unsafe|const) )*fn (\w+)/,
  },
  {
    files: /\.(?:java|kts?|cs|scala|swift|php|dart)$/,
    top: [
      new RegExp(
        String.raw`^(?: {4}|\t)?${JVM_MODIFIERS}(?:class|interface|enum|record|struct|object|trait|protocol) (\w+)`,
      ),
      new RegExp(String.raw`^${JVM_MODIFIERS}(?:fun|func|function|def) (\w+)`),
    ],
    member:
      /^\s{1,8}(?:public [^(=]*?|(?:(?:override|suspend|static) )*(?:fun|func|def) )(\w+) ?\(/,
  },
  {
    files: /\.(?:rb|exs?)$/,
    top: [/^ {0,4}(?:class|module|defmodule) ([\w:.]+)/, /^def (\w+[?!]?)/],
    member: /^ {2,6}def ([\w.]+[?!]?)/,
  },
  {
    files: /\.(?:[ch]|[ch]pp|cc|hh|cxx)$/,
    top: [
      /^(?:typedef )?(?:struct|class|enum|union) (\w+)(?: ?[{:]|$)/,
      /^(?!static|typedef)\w[\w:<>,*& ]*[ *&]([\w:~]+) ?\(/,
    ],
  },
  { files: /\.(?:sh|bash)$/, top: [/^(?:function )?([a-zA-Z][\w-]*) ?\(\)/] },
];
/** Matches the top-level declarations of a script without `export`, such as a CommonJS module. */
const UNEXPORTED = /^(?:async )?(?:function\*?|class) \*?([\w$]+)/;
const OPENS_TYPE = /^(?:export )?(?:(?:default|declare|abstract) )*(?:class|interface) /;

export function hasDeclarations(path: string): boolean {
  return LANGUAGES.some(({ files }) => files.test(path)) && !/\.min\.[cm]?js$/.test(path);
}

/** Returns the declarations in file order. */
export function findDeclarations(path: string, text: string): Declaration[] {
  const language = LANGUAGES.find(({ files }) => files.test(path));
  if (language === undefined) return [];
  const isJavaScript = language === LANGUAGES[0];
  const top =
    isJavaScript && !/^\uFEFF?export /m.test(text) ? [...language.top, UNEXPORTED] : language.top;
  const lines = text.replace(/^\uFEFF/, '').split(/\r?\n/);
  const found: Declaration[] = [];
  // In JavaScript, a call inside a function looks like a method. Methods therefore count only
  // inside a class or interface (`isInType`), and only at its first indentation level
  // (`memberIndent`).
  let memberIndent: string | null = null;
  let isInType = false;
  for (const [at, line] of lines.entries()) {
    if (line.length > LINE_CHARS_MAX || line.trim() === '') continue;
    const name = top.map((pattern) => pattern.exec(line)?.[1]).find((each) => each !== undefined);
    const indent = /^\s*/.exec(line)![0];
    if (indent === '') {
      isInType = name !== undefined && OPENS_TYPE.test(line);
      memberIndent = null;
    } else {
      memberIndent ??= indent;
    }
    const member =
      isJavaScript && !(isInType && indent === memberIndent)
        ? undefined
        : language.member?.exec(line)?.[1];
    const declared = name ?? member;
    if (declared === undefined || KEYWORD.test(declared)) continue;
    found.push({
      name: declared,
      signature: signatureAt(
        lines,
        at,
        /\.pyi?$/.test(path) && /^\s*(?:async|def|class) /.test(line) ? ':' : '{=;\n',
      ),
      isMember: name === undefined,
    });
  }
  return found;
}

/**
 * Returns the signature that starts at line `at`. It ends at the first of the characters in
 * `terminators` that is outside brackets. Comments are removed, and the contents of strings are
 * replaced by an ellipsis. A string that is one short word and does not follow `=` is kept, because
 * it may be a literal type.
 */
function signatureAt(lines: readonly string[], at: number, terminators: string): string {
  const text = lines
    .slice(at, at + SIGNATURE_LINES_MAX)
    .map((line) => line.slice(0, LINE_CHARS_MAX))
    .join('\n')
    .replaceAll(QUOTED, (all, before: string, quote: string, value: string) =>
      before === '' && /^[a-z-]{0,16}$/i.test(value) ? all : `${before}${quote}…${quote}`,
    )
    .replaceAll(/\/\*[^]*?\*\/|(?:^|\s)(?:\/\/|# ).*/g, '');
  // In `const f = (a) => ...` the parameters follow the first `=`, so that `=` does not end the
  // signature.
  const isFunctionValue = /^[^(=\n]*= ?(?:async )?(?:function\b|\([^()]*\)(?:: [^=\n]+)? ?=>)/.test(
    text,
  );
  let depth = 0;
  let end = 0;
  let equalsToSkip = isFunctionValue ? 1 : 0;
  for (; end < text.length; end++) {
    const char = text[end]!;
    if (depth === 0 && char === '=' && equalsToSkip-- > 0) continue;
    if (depth === 0 && terminators.includes(char)) break;
    // Angle brackets count only around type arguments: `<` must follow a name, and `>` must not end
    // an arrow.
    if (
      '([{'.includes(char) ||
      (char === '<' && /\w/.test(text[end - 1] ?? '') && text.includes('>', end))
    ) {
      depth += 1;
    } else if (')]}'.includes(char) || (char === '>' && !'=-'.includes(text[end - 1]!))) {
      depth = Math.max(0, depth - 1);
    }
  }
  const signature = text
    .slice(0, end)
    .replaceAll(/\s+/g, ' ')
    .replaceAll('( ', '(')
    .replaceAll(/,? \)/g, ')')
    .trim()
    .replace(/:$/, '');
  return signature.length <= SIGNATURE_CHARS_MAX
    ? signature
    : `${signature.slice(0, SIGNATURE_CHARS_MAX).toWellFormed()}…`;
}
