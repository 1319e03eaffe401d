/**
 * Exports a contract registry as an AsyncAPI 3.1 document
 * (https://www.asyncapi.com/docs/reference/specification/v3.1.0). The output is deterministic: it
 * is sorted by name and has no timestamps or machine details.
 *
 * Each contract's topic (the address on which its messages are published) becomes a channel. A
 * channel has two parameters: the realm, and the *bucket*, which is one of the numbered parts of a
 * topic. Options that AsyncAPI cannot express go under `x-skein`.
 */
import { assert } from '../../kernel/index.ts';
import type { Contract } from './contract.ts';
import { TOPIC_BUCKETS } from '../transport/subject.ts';
import type { ContractRegistry } from './contract-registry.ts';
import {
  bundle,
  isSchemaObject,
  type JsonSchema,
  mapSchemas,
  type SchemaObject,
} from './json-schema.ts';

type JsonObject = Readonly<Record<string, unknown>>;

export interface AsyncApi {
  readonly asyncapi: '3.1.0';
  readonly info: JsonObject;
  readonly defaultContentType: string;
  readonly channels: Readonly<Record<string, JsonObject>>;
  readonly operations: Readonly<Record<string, JsonObject>>;
  readonly components: {
    readonly messages: Readonly<Record<string, JsonObject>>;
    readonly schemas: Readonly<Record<string, JsonSchema>>;
  } & JsonObject;
}

export interface AsyncApiInfo {
  readonly title: string;
  /** The document's version, usually that of the program that wrote it. */
  readonly version: string;
  /** Returns the legacy names of a contract type. */
  readonly aliases?: (type: string) => readonly string[];
}

const KINDS = {
  intent: 'requests an action',
  event: 'reports something that happened',
  state: 'reports current state; the latest value for each key applies',
  audit: 'is a permanent audit record',
  dlq: 'is a dead letter',
} as const;

export function buildAsyncApi(
  registry: ContractRegistry,
  { title, version, aliases }: AsyncApiInfo,
): AsyncApi {
  const contracts = registry.list().toSorted((a, b) => (a.type < b.type ? -1 : 1));
  const schemas: Record<string, JsonSchema> = {};
  const messages: Record<string, JsonObject> = {};
  const channels: Record<string, JsonObject> = {};
  const operations: Record<string, JsonObject> = {};
  for (const contract of contracts) {
    const { type } = contract;
    addSchema(contract, schemas);
    messages[type] = {
      name: type,
      title: type,
      summary: `${contract.domain}: ${contract.name} ${KINDS[contract.kind]}`,
      contentType: 'application/json',
      headers: { $ref: '#/components/schemas/Envelope' },
      payload: { schemaFormat: SCHEMA_FORMAT, schema: { $ref: `#/components/schemas/${type}` } },
      correlationId: { $ref: '#/components/correlationIds/correlation' },
      tags: [{ name: contract.domain }, { name: contract.kind }],
      'x-skein': skeinExtension(contract, registry.numberOf(type)!, aliases?.(type) ?? []),
    };
    channels[type] = {
      address: `sk.{realm}.t.${contract.domain}.${contract.kind}.${contract.name}.v${contract.version}.{bucket}`,
      messages: { [type]: { $ref: `#/components/messages/${type}` } },
      parameters: {
        realm: { $ref: '#/components/parameters/realm' },
        bucket: { $ref: '#/components/parameters/bucket' },
      },
    };
    for (const action of ['send', 'receive'] as const) {
      operations[`${action}.${type}`] = {
        action,
        channel: { $ref: `#/channels/${type}` },
        messages: [{ $ref: `#/channels/${type}/messages/${type}` }],
      };
    }
  }
  return {
    asyncapi: '3.1.0',
    info: {
      title,
      version,
      description:
        'The messages that hosts exchange. Producers send only declared fields; consumers ignore unknown fields.',
    },
    defaultContentType: 'application/json',
    channels,
    operations,
    components: {
      messages,
      schemas: { Envelope: ENVELOPE, ...schemas },
      parameters: {
        realm: { description: 'The namespace of one fleet' },
        bucket: { description: `Chosen by the sender: 0 to ${TOPIC_BUCKETS - 1}` },
      },
      correlationIds: {
        correlation: {
          description: 'Shared by all messages of one operation',
          location: '$message.header#/correlation',
        },
      },
    },
  };
}

const SCHEMA_FORMAT = 'application/schema+json;version=2020-12';

function skeinExtension(
  contract: Contract,
  number: number,
  aliases: readonly string[],
): JsonObject {
  const {
    version,
    minor,
    hash,
    durability,
    journal,
    signing,
    risk,
    orderingKey,
    idempotency,
    ttlMin,
    ttlMax,
    p50,
    p95,
  } = contract;
  const terms = {
    durability,
    journal,
    signing,
    risk,
    orderingKey,
    idempotency,
    ttlMin,
    ttlMax,
    p50,
    p95,
  };
  return {
    number,
    version: `${version}.${minor}`,
    hash,
    ...terms,
    ...(aliases.length === 0 ? {} : { aliases }),
  };
}

/**
 * Adds a contract's schema under its type name. The definitions that it refers to are added beside
 * it, so that every `$ref` stays within the document.
 */
function addSchema({ type, schema }: Contract, schemas: Record<string, JsonSchema>): void {
  const { root, defs, trouble, malformed } = bundle(schema);
  assert(
    trouble.length === 0 && malformed === null,
    `${type} cannot be exported to AsyncAPI: ${malformed ?? trouble[0]}`,
  );
  const rewriteRefs = (part: JsonSchema): JsonSchema => {
    if (!isSchemaObject(part)) return part;
    const out = mapSchemas(part, rewriteRefs);
    const key = typeof out.$ref === 'string' ? out.$ref.slice('#/$defs/'.length) : null;
    return key === null
      ? out
      : ({ ...out, $ref: `#/components/schemas/${type}.${key}` } satisfies SchemaObject);
  };
  schemas[type] = rewriteRefs(root);
  for (const [key, part] of Object.entries(defs)) schemas[`${type}.${key}`] = rewriteRefs(part);
}

const text = { type: 'string' } as const;
/** CloudEvents integers have only 32 bits, so counters are sent as decimal strings. */
const counter = { type: 'string', pattern: '^[0-9]{1,16}$' } as const;

/**
 * The schema of a message's attributes in external JSON form: CloudEvents 1.0.2, whose extension
 * names are lower case.
 */
const ENVELOPE: SchemaObject = {
  type: 'object',
  description: 'The attributes of the CloudEvent that carries a message',
  required: ['specversion', 'id', 'source', 'type'],
  properties: {
    specversion: { const: '1.0' },
    id: { type: 'string', pattern: '^[0-9a-f]{32}$' },
    source: { ...text, minLength: 1 },
    type: { ...text, minLength: 1 },
    subject: text,
    time: { type: 'string', format: 'date-time' },
    dataschema: text,
    datacontenttype: text,
    correlation: text,
    causation: text,
    idempotencykey: text,
    priority: { type: 'integer', minimum: 0, maximum: 3 },
    routing: { enum: ['direct', 'broadcast', 'scatter-gather', 'pipeline'] },
    audience: text,
    place: text,
    placeepoch: counter,
    keyid: text,
    session: text,
    ttl: counter,
    sequence: counter,
    haltepoch: counter,
    dependson: counter,
    approvals: text,
    traceparent: text,
  },
};
