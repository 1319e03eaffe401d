/**
 * Classifies the failure of a request to a service, for steps, models, tools and databases alike.
 * It reads the fields of the common clients, and of the errors that they wrap. Only where a client
 * sets no code does it compare the message.
 */

/**
 * - `unconnected`: the client got no connection, so it has sent nothing.
 * - `unavailable`: the service, or its client, says that it takes no requests at present.
 * - `interrupted`: a later attempt may succeed, but this one may have taken effect.
 */
export type Outage = 'unconnected' | 'unavailable' | 'interrupted';

type Fields = Readonly<Record<string, unknown>>;

const CAUSES_MAX = 5;
/**
 * The fields in which clients wrap an error: Sequelize uses `parent`, Stripe `detail`, and the AWS
 * SDK 2 `originalError`.
 */
const WRAPPING_FIELDS = ['parent', 'detail', 'originalError'];

/**
 * The values of an error's `code`, `type`, `timeoutType` or `name`, by outage, the most telling
 * first.
 */
const CODES: readonly (readonly [Outage, RegExp])[] = [
  [
    'unconnected',
    /^(?:ECONNREFUSED|ENOTFOUND|EAI_AGAIN|(?:UND_ERR_)?CONNECT_TIMEOUT|GREETING_TIMEOUT)$/,
  ],
  [
    'unconnected',
    /^(?:KnexTimeoutError|SequelizeConnectionAcquireTimeoutError|MongoServerSelectionError)$/,
  ],
  // PostgreSQL cannot be reached, has too many connections, or is starting or stopping. MySQL's
  // follows.
  ['unconnected', /^(?:08001|08004|53300|57P03|ER_CON_COUNT_ERROR)$/],
  // ioredis gives up on its queued commands after failed reconnections.
  ['unavailable', /^(?:429|503|529|MaxRetriesPerRequestError)$/],
  [
    'interrupted',
    /^(?:ECONN\w+|ETIMEDOUT|EPIPE|ENETUNREACH|EHOSTUNREACH|UND_ERR_(?:SOCKET|\w+_TIMEOUT))$/,
  ],
  ['interrupted', /^(?:0800[0367]|57P0[125]|PROTOCOL_CONNECTION_LOST)$/],
];

/**
 * The codes with which model providers report a failure inside a response, where there is no HTTP
 * status.
 */
const STREAM_CODES: readonly (readonly [Outage, RegExp])[] = [
  [
    'unavailable',
    /^(?:overloaded_error|rate_limit_error|rate_limit_exceeded|server_is_overloaded)$/,
  ],
  ['interrupted', /^(?:api_error|server_error)$/],
];

/**
 * An error's code, if it has one, a space and its message. PgBouncer has one code for everything,
 * and `pg` has none.
 */
const MESSAGES: readonly (readonly [Outage, RegExp])[] = [
  [
    'unconnected',
    /^ (?:timeout expired|timeout exceeded when trying to connect|Connection terminated due to connection timeout)$/,
  ],
  ['unconnected', /^ Stream isn't writeable and enableOfflineQueue options is false$/],
  [
    'unconnected',
    /^08P01 (?:no more connections|client_login_timeout|server login has been failing|pgbouncer cannot connect)/,
  ],
  ['unavailable', /^08P01 query_wait_timeout|^14 14 UNAVAILABLE: /],
  ['interrupted', /^08P01 server (?:conn crashed|shutting down)/],
  [
    'interrupted',
    /^ (?:Connection terminated(?: unexpectedly)?|Query read timeout|Client .* is not queryable)$/,
  ],
  ['interrupted', /^ There was an error establishing an SSL connection$/],
];

/** The classes of the OpenAI and Anthropic clients, which set no `name`. */
const CONNECTION_CLASS = /^APIConnection(?:Timeout)?Error$/;

/**
 * The outage that an error shows, or null if it shows none. `known` has the errors whose outage the
 * caller knows better than their fields do.
 */
export function classifyOutage(
  thrown: unknown,
  known?: WeakMap<object, Outage | null>,
  causes: number = CAUSES_MAX,
): Outage | null {
  if (!isObject(thrown)) return null;
  if (known?.has(thrown) === true) return known.get(thrown) ?? null;
  try {
    const own = ownOutage(thrown);
    if (own === 'unconnected' || own === 'unavailable' || causes === 0) return own;

    // Node aggregates the errors of a host's several addresses. The least certain of them decides.
    const inner = wrappedErrors(thrown).map((error) => classifyOutage(error, known, causes - 1));
    if (inner.includes(null)) return own;
    return (
      (['interrupted', 'unavailable', 'unconnected'] as const).find((outage) =>
        inner.includes(outage),
      ) ?? own
    );
  } catch {
    return null; // a getter threw
  }
}

/**
 * The HTTP status in the fields of the common clients: that of the error, or else of the errors
 * that it wraps.
 */
export function httpStatus(thrown: unknown, causes: number = CAUSES_MAX): number | undefined {
  if (!isObject(thrown)) return undefined;
  try {
    const own = ownStatus(thrown);
    if (own !== undefined || causes === 0) return own;
    const statuses = new Set(wrappedErrors(thrown).map((error) => httpStatus(error, causes - 1)));
    return statuses.size === 1 ? [...statuses][0] : undefined;
  } catch {
    return undefined; // a getter threw
  }
}

function ownOutage(error: Fields): Outage | null {
  const { code, type, timeoutType, name, syscall, message, constructor } = error;
  if (syscall === 'connect' || syscall === 'getaddrinfo') return 'unconnected';

  const status = ownStatus(error);
  const codes = [code, type, timeoutType, name, status].filter(
    (value) => typeof value === 'string' || typeof value === 'number',
  );
  const tables = status === undefined ? [...CODES, ...STREAM_CODES] : CODES;
  const text = `${typeof code === 'string' || typeof code === 'number' ? code : ''} ${String(message)}`;
  const [outage] =
    tables.find(([, pattern]) => codes.some((value) => pattern.test(String(value)))) ??
    MESSAGES.find(([, pattern]) => pattern.test(text)) ??
    [];
  if (outage !== undefined) return outage;

  const isTransient = status !== undefined && (status >= 500 || status === 408);
  return isTransient ||
    (typeof constructor === 'function' && CONNECTION_CLASS.test(constructor.name))
    ? 'interrupted'
    : null;
}

function ownStatus({ status, statusCode, response, $metadata }: Fields): number | undefined {
  const fields = [statusCode, status];
  if (isObject(response)) fields.push(response['status'], response['statusCode']);
  if (isObject($metadata)) fields.push($metadata['httpStatusCode']);
  return fields.find(
    (value): value is number => typeof value === 'number' && value >= 200 && value <= 599,
  );
}

function wrappedErrors(error: Fields): readonly unknown[] {
  const { cause, errors, error: body } = error;
  if (cause !== undefined) return [cause];
  if (Array.isArray(errors)) return errors;
  const wrapped = WRAPPING_FIELDS.map((field) => error[field]).find(
    (value) => value instanceof Error,
  );
  if (wrapped !== undefined) return [wrapped];
  // The OpenAI and Anthropic clients keep the event that has ended a stream.
  return isObject(body) && ownStatus(error) === undefined ? [body] : [];
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null;
}
