/**
 * Patterns for the APIs and programs that open a network connection, by language. network-calls.ts
 * uses them to flag new calls in a change. Servers and package managers are deliberately left out.
 */
import type { Syntax } from './source-views.ts';

export interface Language {
  /**
   * Which rules for comments and strings apply. Similar languages share one, such as `c` for Go and
   * Rust.
   */
  readonly syntax: Syntax;
  /**
   * Returns the patterns for network calls. They are matched against the file's code with the
   * content of its strings blanked out. The argument `text` is the code with its strings intact,
   * from which the names of imported network clients are read.
   */
  readonly calls: (text: string) => readonly RegExp[];
  /**
   * Patterns to match against the code with its strings intact. Here and in `calls`, the first
   * capture group, if any, is the API name to report.
   */
  readonly inStrings: readonly RegExp[];
}

const HTTP_METHODS = 'get|post|put|patch|delete|head|options|request|stream';
const pattern = (source: string, flags = ''): RegExp => new RegExp(source, `g${flags}`);
/**
 * Matches a call of a free function with one of these names, but not a method call or a definition.
 */
const freeFunctionCall = (names: string): RegExp =>
  pattern(
    String.raw`(?<![\w.$])(?<!(?:function|def|func|fn|async) )(?:${names})\s{0,4}\((?![^()\n]{0,200}\)(?:: [^\n=]{1,100})?\s{0,4}\{\s{0,4}\n)`,
  );

/** Matches code that starts curl or wget, such as `exec('curl -s ...')` or `run(['wget', url])`. */
const STARTS_PROGRAM =
  /(?:["'`]|[;&|] ?)(curl|wget)(?: +["']?(?:-(?!-version)-?\w|https?:|\$|\{)|["'](?<=[([]\s{0,40}.{6})\s{0,40}[,)](?<!(?:LookPath|which)\(.{7}))/g;
/** Defines a language whose patterns do not depend on the file's imports. */
const staticLanguage = (syntax: Syntax, source: string, ...inStrings: RegExp[]): Language => {
  const calls = [pattern(source)];
  return { syntax, calls: () => calls, inStrings: [STARTS_PROGRAM, ...inStrings] };
};

const NODE_MODULES = 'https?|http2|net|tls|dgram';
const NPM_CLIENTS = 'axios|got|ky|superagent|undici|needle|request|node-fetch|cross-fetch';
const JS_METHODS = `${HTTP_METHODS}|fetch|connect|createConnection|createSocket`;
const JS_MODULE = String.raw`["'](?:node:)?(${NODE_MODULES}|${NPM_CLIENTS})["']`;
const JS_IMPORT = pattern(
  String.raw`\b(?:import|const|let|var) (?!type )([\w$\s,{}*:]{1,300}?)\s?(?:from |= ?(?:require|await import)\()${JS_MODULE}`,
);
const JAVASCRIPT: Language = {
  syntax: 'javascript',
  calls: (text) => {
    // Start with the usual names of clients, and add the names that this file's imports give them.
    // `objects` are called through a method, as in `http.get()`, and `functions` are called
    // directly.
    const objects = [
      'https?',
      'http2',
      'net',
      'tls',
      'dgram',
      'axios',
      'got',
      'ky',
      'superagent',
      'undici',
    ];
    const functions = ['fetch', 'axios'];
    for (const [, clause = '', module = ''] of text.matchAll(JS_IMPORT)) {
      const moduleAlias = /^(?:\* as )?(\w+)/.exec(clause)?.[1];
      if (moduleAlias !== undefined) objects.push(moduleAlias);
      if (moduleAlias !== undefined && !pattern(`^(?:${NODE_MODULES})$`).test(module)) {
        functions.push(moduleAlias);
      }
      functions.push(...boundNames(/\{([^]*)\}/.exec(clause)?.[1] ?? '', JS_METHODS));
    }

    return [
      freeFunctionCall(functions.join('|')),
      pattern(
        String.raw`(?<![\w.$])(?:${objects.join('|')})\.(?:${JS_METHODS})(?=(?:<[^()\n]{1,100}>)?\s{0,4}\()`,
      ),
      /\b(?:window|globalThis|self)\.fetch\(|\bnew (?:XMLHttpRequest|WebSocket|EventSource|net\.Socket)\b|\bnavigator\.sendBeacon\(|(?:\$|\bjQuery)\.(?:ajax|getJSON)\(|\b(?:Deno|Bun)\.connect\(/g,
    ];
  },
  inStrings: [
    STARTS_PROGRAM,
    pattern(
      String.raw`\b(require\(["'](?:node:)?(?:${NODE_MODULES}|${NPM_CLIENTS})["']\)\.(?:${JS_METHODS}))\(`,
    ),
    /\b(import)\(["']https?:/g,
  ],
};

const PYTHON_MODULES = String.raw`requests|httpx|aiohttp|urllib3|urllib2|urllib\.request|http\.client|socket|smtplib|ftplib|telnetlib|websockets|paramiko|grpc|pycurl|xmlrpc\.client`;
const PYTHON_CALLS = `${HTTP_METHODS}|urlopen|urlretrieve|[sS]ession|(?:Async)?Client|ClientSession|PoolManager|HTTPS?Connection|socket|create_connection|connect|SMTP(?:_SSL)?|FTP(?:_TLS)?|Telnet|SSHClient|(?:in)?secure_channel|Curl|ServerProxy`;
const PYTHON: Language = {
  syntax: 'python',
  calls: (text) => {
    const aliases = [
      ...text.matchAll(pattern(String.raw`\bimport (?:${PYTHON_MODULES}) as (\w+)`)),
    ].map(([, name]) => name!);
    const imported = [
      ...text.matchAll(
        pattern(String.raw`\bfrom (?:${PYTHON_MODULES}) import (\([^()]{0,2000}|.*)`),
      ),
    ];
    const functions = imported.flatMap(([, names]) =>
      boundNames(names!.replace('(', ''), PYTHON_CALLS),
    );
    return [
      pattern(
        String.raw`(?<![\w.])(?:${[PYTHON_MODULES, ...aliases].join('|')})\.(?:${PYTHON_CALLS})\(`,
      ),
      /(?<!def )\b(?:urlopen|urlretrieve|asyncio\.open_connection)\(/g,
      ...(functions.length === 0 ? [] : [freeFunctionCall(functions.join('|'))]),
    ];
  },
  inStrings: [STARTS_PROGRAM],
};

/**
 * Matches where a shell command can begin: at the start of a line, a Make recipe, or a YAML or
 * Dockerfile step, or after an operator or a wrapper such as `sudo`.
 */
const COMMAND_START = String.raw`(?<=(?:(?<![^;&|\s][ \t]{0,8}\\\r?\n)^|[;&|(\x60!{]|\b(?:run|script|command):|\b(?:RUN|if|then|else|do|while|until|sudo|exec|time|xargs|env|timeout \d{1,6}s?)[ \t])[ \t]{0,80}(?:[@-][ \t]?)?(?:\w{1,40}=\S{0,200} ){0,3}(?:/usr/bin/)?)`;
const PROGRAMS = String.raw`curl|wget|nc|ncat|netcat|socat|telnet|ssh|scp|s?ftp|git (?:clone|ls-remote)|Invoke-(?:WebRequest|RestMethod)|iwr|irm`;
const SHELL_CALLS = [
  pattern(
    String.raw`(?=[a-zI])${COMMAND_START}(?:(?:${PROGRAMS})(?=[ \t]+(?!--version|--help|-V\b)[^\s=:)|])|rsync(?=[ \t].{0,300}\w:))`,
    'm',
  ),
];
const SHELL: Language = {
  syntax: 'shell',
  calls: () => SHELL_CALLS,
  inStrings: [
    /(\/dev\/(?:tcp|udp))\//g,
    /(?:-c|\beval|:|^[ \t]*-) ["'](?:[^"'\n]{0,200}[;&|] ?)?(curl|wget) /gm,
    /^(ADD) (?:--\S+ )*https?:/gm,
  ],
};

const LANGUAGES: readonly (readonly [RegExp, Language])[] = [
  [/\.([cm]?[jt]sx?|vue|svelte|astro|html?)$/, JAVASCRIPT],
  [/\.py$/, PYTHON],
  [
    /\.go$/,
    staticLanguage(
      'c',
      String.raw`\bhttp\.(?:(?:DefaultClient\.)?(?:Get|Head|Post|PostForm)|NewRequest(?:WithContext)?)\(|\b(?:net|tls|grpc|rpc|smtp|ssh|websocket|DefaultDialer)\.Dial\w{0,10}\(|\bgrpc\.NewClient\(|\bsmtp\.SendMail\(`,
    ),
  ],
  [
    /\.rs$/,
    staticLanguage(
      'c',
      String.raw`\b(?:reqwest|ureq|isahc|surf)::(?:blocking::)?(?:${HTTP_METHODS}|agent|Client::(?:new|builder))\(|\bTcpStream::connect\w{0,10}\(|\bUdpSocket::bind\(|\bhyper::Client::\w{1,10}\(`,
    ),
  ],
  [
    /\.(java|kts?|scala|groovy)$/,
    staticLanguage(
      'c',
      String.raw`\bHttp(?:Client|Request)\.new\w{1,20}\(|\bHttpClients\.\w{1,20}\(|\.open(?:Connection|Stream)\(\)|\bnew (?:Socket|DatagramSocket)\(|\b(?:OkHttpClient|RestTemplate|Retrofit)(?:\.Builder)?\(|\b(?:WebClient|RestClient)\.(?:create|builder)\(|\bSocketChannel\.open\(`,
    ),
  ],
  [
    /\.cs$/,
    staticLanguage(
      'c',
      String.raw`\bnew (?:HttpClient|WebClient|TcpClient|UdpClient|Socket|ClientWebSocket|SmtpClient)\b|\bWebRequest\.Create\w{0,4}\(|\.(?:Get(?:String|Stream|ByteArray|FromJson)|Post(?:AsJson)?)Async\b`,
    ),
  ],
  [
    /\.(c|cc|cpp|cxx|h|hpp|m|mm)$/,
    staticLanguage(
      'c',
      String.raw`\b(?:curl_easy_perform|getaddrinfo|gethostbyname|WinHttpConnect|InternetOpenUrl[AW]?)\(|\bsocket\((?= ?[AP]F_INET)`,
    ),
  ],
  [
    /\.swift$/,
    staticLanguage(
      'c',
      String.raw`\bURLSession(?:\.shared\.\w{1,20})?\(|\bNWConnection\(|\bAF\.request\(`,
    ),
  ],
  [
    /\.dart$/,
    staticLanguage(
      'javascript',
      String.raw`\b(?:http|dio)\.(?:${HTTP_METHODS})\(|\bHttpClient\(|\b(?:Web)?Socket\.connect\(`,
    ),
  ],
  [
    /\.(rb|rake)$|(^|\/)rakefile$/,
    staticLanguage(
      'ruby',
      String.raw`\b(?:Net::(?:HTTP|FTP|SMTP|SSH)|HTTParty|Faraday|RestClient|Excon|HTTP)\.(?:(?:${HTTP_METHODS})\w{0,10}|new|start|open)\b|\b(?:TCP|UDP)Socket\.(?:new|open)\b|\bURI\.open\b`,
    ),
  ],
  [
    /\.exs?$/,
    staticLanguage(
      'ruby',
      String.raw`\b(?:HTTPoison|Req|Tesla|Finch)\.(?:${HTTP_METHODS})\b|:httpc\.request\b|:gen_tcp\.connect\b`,
    ),
  ],
  [
    /\.php$/,
    staticLanguage(
      'php',
      String.raw`\b(?:curl_init|p?fsockopen|stream_socket_client|socket_connect|wp_remote_\w{1,10})\(|\bHttp::(?:${HTTP_METHODS})\(|\bGuzzleHttp\\Client\(`,
      /\b(file_get_contents|fopen)\( ?["']https?:/g,
    ),
  ],
  [
    /\.((ba|z|k)?sh|fish|bats|ps1|mk|ya?ml)$|(^|\/)((gnu)?makefile|justfile|[^/]*(docker|container)file[^/]*)$/,
    SHELL,
  ],
  [
    /(^|\/)(package|composer)\.json$/,
    { syntax: 'c', calls: () => [], inStrings: [STARTS_PROGRAM] },
  ],
];

/**
 * Detects a file's language from its name, or else from its shebang line. Returns null for an
 * unsupported language.
 */
export function detectLanguage(path: string, content: string): Language | null {
  const lower = path.toLowerCase();
  const interpreter = /^#!.{0,100}?\b(?:(node|deno|bun)|(python)[\d.]*|(?:ba|da|z|k)?sh)\b/.exec(
    content,
  );
  const byName = LANGUAGES.find(([file]) => file.test(lower))?.[1];
  if (byName !== undefined) return byName;

  if (interpreter === null) return null;
  if (interpreter[1] !== undefined) return JAVASCRIPT;
  return interpreter[2] === undefined ? SHELL : PYTHON;
}

/**
 * Returns the local names of the imported members that match the pattern `wanted`. For example, the
 * import list `get, request as send` gives `get` and `send`.
 */
function boundNames(list: string, wanted: string): string[] {
  const member = new RegExp(String.raw`^(${wanted})(?:(?: as |: ?)(\w+))?$`);
  return list.split(',').flatMap((item) => {
    const [, name, alias] = member.exec(item.trim()) ?? [];
    return alias ?? name ?? [];
  });
}
