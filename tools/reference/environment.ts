/**
 * `docs/reference/environment.md`. A test fails if the source names a `SKEIN_` variable that this
 * file does not.
 */
import { code, page, table } from './markdown.ts';

interface Section {
  readonly title: string;
  readonly introduction?: string;
  /** Names separated by spaces, a description, and the default if the section has any. */
  readonly variables: readonly (readonly [
    names: string,
    description: string,
    byDefault?: string,
  ])[];
}

/**
 * Not for users. `SKEIN_EXEC` marks the processes of one execution, so that the process supervisor
 * can find them all. The HTTP API sets `SKEIN_ON_BEHALF_OF` for a command that it runs on a
 * person's behalf, and the MCP and A2A servers set `SKEIN_FOR_CLIENT`.
 */
export const INTERNAL: readonly string[] = [
  'SKEIN_EVENTS',
  'SKEIN_EXEC',
  'SKEIN_FOR_CLIENT',
  'SKEIN_INSIDE_RUNNER',
  'SKEIN_ON_BEHALF_OF',
];

/** Read only to tell the user that they were removed. */
export const REMOVED: readonly string[] = ['SKEIN_REVIEWER_TESTS'];

export const SECTIONS: readonly Section[] = [
  {
    title: 'Run settings',
    introduction:
      'Each takes precedence over [`skein.yaml`](skein-yaml.md), unless noted. [Flags](cli.md) take precedence over both.',
    variables: [
      ['SKEIN_AGENT', 'The agent to use when there is no `--agent`', 'none'],
      [
        'SKEIN_MAX_MINUTES',
        'Time limit of a session in minutes',
        'none for a task list, 10 for goals',
      ],
      ['SKEIN_MAX_AGENTS', 'Maximum number of concurrent agents', 'by cores and memory'],
      ['SKEIN_MAX_ATTEMPTS', 'Failed attempts after which a task is left open', '3'],
      ['SKEIN_MAX_COST', 'Budget of a run in USD', '20, counting known costs only'],
      ['SKEIN_MAX_COST_DAY', "Budget of all the repository's runs per 24 hours in USD", 'no limit'],
      [
        'SKEIN_AGENT_MEMORY',
        '`off` keeps coding agents from [sharing memory](../reference/memory-usage.md#coding-agents)',
        'on',
      ],
      ['SKEIN_FAIL_ON', '`open` has the effect of `--fail-on open`'],
      [
        'SKEIN_NOTIFY',
        'Shell command or webhook URL that is [told](../reference/conversations.md#get-notified) when a task needs input or review',
      ],
      [
        'SKEIN_PASS_ENV',
        'Comma-separated names of variables to pass to agents and checks, in addition to `--pass-env`',
      ],
      [
        'SKEIN_MODEL_BASE_URL',
        'URL of the model API for `model:` agents that have no `baseUrl` in `skein.yaml`',
        "the provider's",
      ],
    ],
  },
  {
    title: 'Clusters',
    introduction:
      'Read by the CLI only. See [cluster](../guides/cluster.md) and [cluster security](cluster-security.md).',
    variables: [
      ['SKEIN_STORE', 'The PostgreSQL URL when there is no `--store`', 'embedded'],
      [
        'SKEIN_REGION_STORES',
        '`REGION=URL` for each region, separated by spaces, when there is no `--region-store`',
        'none',
      ],
      [
        'SKEIN_TRUST_RESTARTS',
        '`skein_trust_restarts` for the store URLs that do not set it',
        '`true`',
      ],
      ['SKEIN_NATS', 'The NATS servers when there is no `--nats`', 'a single node'],
      [
        'SKEIN_NODE',
        "The node's name when there is no `--node`",
        "the machine's name with a suffix",
      ],
      ['SKEIN_TLS_CA', 'PEM file with the certificate authorities of both servers', "the system's"],
      [
        'SKEIN_TLS_CERT SKEIN_TLS_KEY',
        "PEM files with this process's certificate and private key",
        'none',
      ],
      ['SKEIN_TRUST_DOMAIN', 'The SPIFFE trust domain that every node must belong to', 'any'],
      ['SKEIN_NATS_CREDS SKEIN_NATS_NKEY', 'A `.creds` file, or a file with an NKey seed', 'none'],
      ['SKEIN_JOIN_TOKEN', 'A token from `skein cluster token`', 'none'],
      [
        'SKEIN_KEY_SOURCE',
        'The master key: `file:PATH`, `env:NAME` or `vault:MOUNT/NAME`',
        'not encrypted',
      ],
      ['SKEIN_ENCRYPTION_KEY', 'The master key itself, if no source is set', 'not encrypted'],
      ['SKEIN_ENCRYPT', 'What is encrypted: `all` or `fields`', '`all`'],
    ],
  },
  {
    title: 'Forges and trackers',
    introduction:
      'Read by [`skein watch`](watch.md#tokens), and by `skein pr` if `skein.yaml` names a `forge`.',
    variables: [
      [
        'SKEIN_FORGE_TOKEN',
        "The forge's token",
        '`GITHUB_TOKEN`, `GH_TOKEN`, `GITLAB_TOKEN` or `GITEA_TOKEN`',
      ],
      [
        'SKEIN_FORGE_TOKEN_FILE',
        'A file with that token, which is read for each request. It takes precedence',
      ],
      [
        'SKEIN_GITHUB_APP_ID SKEIN_GITHUB_APP_KEY_FILE',
        "A GitHub App's App ID or Client ID, and the file with its private key. They take precedence over a token",
      ],
      [
        'SKEIN_FORGE_URL',
        "The forge's web address. Needed for an SSH alias, for SSH with a web port or sub-path, for GitLab under a sub-path, to use a GitHub App or `GITLAB_TOKEN` with a self-managed server, and to allow plain http",
        "from the remote's URL",
      ],
      [
        'SKEIN_FORGE_REPOSITORY',
        'The repository as `OWNER/NAME`. On GitLab, its full path with all groups',
        "from the remote's URL",
      ],
      [
        'LINEAR_API_KEY LINEAR_API_KEY_FILE',
        'A personal API key or an OAuth token of Linear, or a file with it',
      ],
      ['SKEIN_LINEAR_URL', 'Another endpoint for Linear'],
    ],
  },
  {
    title: 'Keys and tokens',
    variables: [
      [
        'SKEIN_API_TOKEN',
        'Bearer token of the HTTP API, of at least 16 characters',
        '`api.token` in the state directory',
      ],
      [
        'SKEIN_PUBLIC_URL',
        'Address of the HTTP API in the URLs of `ctx.callback`',
        'that of `skein up --listen`',
      ],
      [
        'SKEIN_OIDC_CLIENT_SECRET',
        'Client secret of the OIDC provider that the file of `--access` names',
      ],
      [
        'SKEIN_OPERATOR_KEY',
        'Path of the private key that signs `skein halt`, `reduce` and `freeze`',
        "the repository's key",
      ],
      [
        'SKEIN_BACKUP_KEY',
        'Passphrase that encrypts the private keys in `skein backup --keys` and decrypts them in `restore --keys`',
      ],
      ['SKEIN_MEMORY_KEY', 'Passphrase that encrypts memory on disk', 'not encrypted'],
      ['SKEIN_MEMORY_NEW_KEY', 'The new passphrase for `skein memory rekey`', 'unchanged'],
      [
        'SKEIN_EMBEDDINGS_URL',
        'Base URL of an OpenAI-compatible embeddings API, which turns on semantic recall',
        'off',
      ],
      ['SKEIN_EMBEDDINGS_MODEL', 'The embedding model at that URL'],
      [
        'SKEIN_EMBEDDINGS_LOCAL',
        'A local embedding model instead: `true`, a name on the model hub, or a folder',
        'off',
      ],
      ['SKEIN_RERANKER', 'A local reranking model, in the same forms', 'off'],
      ['SKEIN_EMBEDDINGS_KEY', 'Bearer token for that URL', 'none'],
      [
        'SKEIN_EMBEDDINGS_USD_PER_MILLION_TOKENS',
        "The price of the model, for a fleet's budget; 0 exempts it",
        'none',
      ],
      [
        'SKEIN_EMBEDDINGS_TIMEOUT_MS',
        'How long a recall waits for the embedding of its query',
        '5000',
      ],
      ['SKEIN_EMBEDDINGS_QUERY_PREFIX', 'Text that the model expects before a query', 'none'],
      ['SKEIN_EMBEDDINGS_DOCUMENT_PREFIX', 'Text that the model expects before a memory', 'none'],
      ['SKEIN_A2A_TOKEN', 'Bearer token of `skein a2a`', 'random at each start'],
      [
        '<PROVIDER>_API_KEY',
        'API key of a `model:` agent, such as `OPENAI_API_KEY`; `apiKeyEnv` in `skein.yaml` names another variable',
      ],
      [
        'SKEIN_MESH_SECRET',
        'Signs the requests to [function members](mesh-actions.md#function-members)',
        'none',
      ],
    ],
  },
  {
    title: 'Directories and sandbox',
    variables: [
      [
        'SKEIN_MESH_MODEL',
        'The model that translates `skein mesh` sentences: `PROVIDER/NAME`, or a model agent of skein.yaml',
        'none',
      ],
      [
        'SKEIN_HOME',
        'State directory of the operating commands and of `skein up`; `--home` takes precedence. Runs always use `.skein` in their repository',
        'the nearest `.skein`',
      ],
      [
        'SKEIN_ENV_FILE',
        'The [environment file](../reference/fleets.md#environment-files) of the commands that load a fleet file; `--env-file` takes precedence. Empty: none',
        '`.env`',
      ],
      [
        'SKEIN_CACHE',
        'Directory for clones and cached check results. If it is unset and the cache is below a hidden directory, clones go to `/var/tmp/skein-UID`. With a read-only `HOME`, everything goes to `/var/tmp/skein-cache-UID`',
        '`$XDG_CACHE_HOME/skein`, else `~/.cache/skein` (macOS: `~/Library/Caches/skein`)',
      ],
      [
        'XDG_RUNTIME_DIR',
        'Control sockets are created in its subdirectory `skein`',
        '`$TMPDIR/skein-UID`',
      ],
      [
        'SKEIN_SANDBOX_BACKEND',
        '`unshare`, `bwrap` or (for tests) `sandbox-runtime`: use only this sandbox back end on Linux. `none`: act as a machine without a sandbox, on any system, so that agents and checks need `--no-sandbox`',
        'the first that works',
      ],
      ['SKEIN_KEEP_AWAKE', '`false` lets an idle Mac sleep during a run', '`true`'],
      [
        'PATH',
        'Where agents and checks are found. Relative entries and `node_modules/.bin` entries are ignored',
      ],
    ],
  },
  {
    title: 'Proxies',
    introduction: [
      'With `HTTPS_PROXY=http://proxy.example.com:3128`, the CLI sends its HTTP and WebSocket calls through that proxy: forges and trackers, models, downloads, webhooks, external agents, traces, S3, Vault and OIDC, and `fetch` in the code of a fleet or mesh.',
      '',
      '- Loopback, Unix sockets, PostgreSQL, NATS, Kafka and Redis are never proxied.',
      '- The proxy is `http://` or `https://`, with an optional `USER:PASSWORD@` for Basic authentication. Percent-encode special characters in the password. Any other value, such as a SOCKS URL, fails the calls that need it.',
      "- Git and agents get the same variables, with loopback added to `NO_PROXY`. Git trusts the system's certificates or `http.sslCAInfo`, not `NODE_EXTRA_CA_CERTS`.",
      '- As a library, Skein leaves the settings of your process alone. Set `NODE_USE_ENV_PROXY=1` there, which needs Node 22.21.',
    ].join('\n'),
    variables: [
      [
        'https_proxy HTTPS_PROXY',
        'The proxy for `https:` and `wss:`. The lower-case name takes precedence',
        'the proxy for `http:`',
      ],
      ['http_proxy HTTP_PROXY', 'The proxy for `http:` and `ws:`', 'none'],
      [
        'no_proxy NO_PROXY',
        'Comma-separated hosts to reach directly: a name, which includes its subdomains, or an address, with an optional `:PORT`; a CIDR block; or `*` for all. Both lists apply',
        'none',
      ],
      [
        'NODE_EXTRA_CA_CERTS',
        'A PEM file with further certificate authorities, such as that of a proxy that inspects TLS',
        'none',
      ],
    ],
  },
  {
    title: 'Tracing',
    introduction:
      '[Tracing](tracing.md#configure-tracing) lists the other standard `OTEL_*` variables.',
    variables: [
      [
        'OTEL_EXPORTER_OTLP_ENDPOINT',
        'The OTLP/HTTP endpoint to which `skein up`, `run` and `resume` export traces',
      ],
      ['TRACEPARENT TRACESTATE', 'The W3C context that the trace of a run continues'],
    ],
  },
  {
    title: 'Terminal',
    variables: [
      [
        'SKEIN_OUTPUT',
        '`text` prints text instead of [JSON](json-output.md) when piped; `--json` takes precedence',
      ],
      ['NO_COLOR', 'Any non-empty value disables color, as does `TERM=dumb`'],
      ['FORCE_COLOR', 'Any non-empty value except `0` enables color, even without a terminal'],
      ['SKEIN_ASCII', 'Any non-empty value selects ASCII symbols'],
      [
        'LC_ALL LC_CTYPE LANG',
        'Unicode symbols are used if the first of these that is set names UTF-8',
      ],
      ['USER', 'The name that is recorded for mesh answers and canary decisions'],
    ],
  },
  {
    title: 'Set for agents and checks',
    introduction:
      'Agents and checks do not inherit your environment. They receive your `HOME`, `USER`, `SHELL`, `TERM`, locale and time zone, the locations of language tools and certificates, compiler settings, and what you name with `--pass-env`. Preset agents also receive the variables of their [provider](../guides/agents.md). Variables that inject code or redirect git, such as `NODE_OPTIONS`, `LD_PRELOAD`, `BASH_ENV` and `GIT_*`, are never passed. Skein sets these:',
    variables: [
      ['CI', '`1`'],
      ['PORT', 'A TCP port that was free when the process started'],
      ['PATH', "Your `PATH`, preceded by the clone's own tools"],
      ['TMPDIR TMP TEMP', 'A private temporary directory'],
      [
        'XDG_CACHE_HOME XDG_STATE_HOME npm_config_cache GOCACHE',
        'Private cache and state directories',
      ],
      ['npm_config_update_notifier', '`false`'],
      ['PYTHONDONTWRITEBYTECODE', '`1`'],
      ['GIT_TERMINAL_PROMPT', '`0`'],
      ['SKEIN_RUN', 'The run number'],
    ],
  },
  {
    title: 'Set for agent commands',
    introduction:
      'Each value except the first two and the last three is also a placeholder of the [agent command](../guides/agents.md), such as `{task}`.',
    variables: [
      ['SKEIN_TASK_FILE', 'Path of a JSON file with the whole task'],
      [
        'SKEIN_ATTACHMENTS',
        "A directory with the files that come with the task, such as a ticket's images; unset if there are none",
      ],
      ['SKEIN_TASK', "The task's title and text"],
      [
        'SKEIN_PROMPT',
        'The full prompt that preset agents receive: task, claims, checks and earlier failures',
      ],
      ['SKEIN_FILES', 'The paths that the task claims, one per line'],
      ['SKEIN_FAILURE', 'Why earlier attempts were rejected'],
      ['SKEIN_WORKSPACE', "Path of the agent's clone"],
      ['SKEIN_SCRATCH', 'A temporary directory outside the clone'],
      ['SKEIN_SESSION', 'The agent session that a retry continues; empty if there is none'],
      ['SKEIN_USD', "The attempt's budget in USD; empty if there is none"],
      [
        'SKEIN_MCP_COMMAND',
        'Path of a program that serves the [memory tools](../reference/memory-usage.md#coding-agents) over MCP on its standard streams',
      ],
      ['SKEIN_MCP_CONFIG', 'Path of a JSON file that names this program under `mcpServers`'],
      [
        'SKEIN_MEMORY_SOCKET',
        'The socket through which this program and `skein memory` reach the run',
      ],
    ],
  },
  {
    title: 'Set for the command agents of a fleet',
    introduction:
      "See [External agents](../reference/external-agents.md). `SKEIN_AGENT` is the agent's name there.",
    variables: [
      ['SKEIN_CONTRACT', "The type of the message's contract"],
      ['SKEIN_MESSAGE_ID', 'The id of the message'],
      ['SKEIN_CORRELATION_ID', 'The id that the message shares with those that caused it'],
      ['SKEIN_IDEMPOTENCY_KEY', 'A key that is the same for every attempt'],
      ['SKEIN_ATTEMPT', 'The number of the attempt, from 1'],
      ['TRACEPARENT TRACESTATE', 'The W3C trace context, if the message is traced'],
    ],
  },
  {
    title: 'Set for goal programs',
    introduction: 'See [Goals](../guides/goals.md).',
    variables: [
      ['SKEIN_PROBE_FILE', "Path of a probe's JSON input"],
      ['SKEIN_JUDGE_FILE', "Path of a judge's JSON input"],
      [
        'SKEIN_SERVICE_<NAME>',
        "Path of the Unix socket of a goal's service; set for probes, agents, judges and checks",
      ],
      ['SKEIN_SERVICE_TYPES', 'The same for the compiler service of `--goal types`'],
    ],
  },
];

export function environmentPage(): string {
  return page('Environment variables', 'tools/reference/environment.ts', [
    'The variables that Skein reads, followed by those that it sets for the programs that it starts. None is required.',
    ...SECTIONS.flatMap(({ title, introduction, variables }) => {
      const columns = variables.some((variable) => variable[2] !== undefined) ? 3 : 2;
      const rows = variables.map(([names, text, byDefault = '']) => [
        names.split(' ').map(code).join(', '),
        text,
        byDefault,
      ]);
      return [
        `## ${title}`,
        ...(introduction === undefined ? [] : [introduction]),
        table(
          ['Variable', 'Description', 'Default'].slice(0, columns),
          rows.map((row) => row.slice(0, columns)),
        ),
      ];
    }),
  ]);
}
