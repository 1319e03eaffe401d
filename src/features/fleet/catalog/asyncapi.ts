/** Describes a fleet's own contracts as an AsyncAPI 3.1 document. */
import { sha256Hex } from '../../../core/kernel/index.ts';
import {
  type AsyncApi,
  buildAsyncApi,
  ContractRegistry,
  type Contract,
} from '../../../core/protocol/index.ts';
import type { FleetDefinition } from '../types.ts';

/**
 * Builds the document. Its operations are described from the fleet's side. The fleet sends its
 * *outputs*, and receives three kinds of contract: *inputs*, *offers* (requests that return a
 * result) and *actions* (coordinated actions of the mesh).
 */
export function describeFleetApi({
  name,
  agents,
  inputs,
  offers,
  outputs,
}: FleetDefinition): AsyncApi {
  const registry = new ContractRegistry();
  for (const { plan } of agents) {
    for (const contract of [...plan.inputs, ...plan.outputs]) registry.add(contract);
  }
  const actions = agents.flatMap(({ plan }) => plan.actions ?? []);
  for (const contract of actions) registry.add(contract);
  const busDocument = buildAsyncApi(registry, { title: name, version: '1' });
  const messages = { ...busDocument.components.messages };
  const schemas = { ...busDocument.components.schemas };
  const channels: Record<string, JsonObject> = {};
  const operations: Record<string, JsonObject> = {};
  const addChannel = (type: string, address: string | null): void =>
    void (channels[type] = {
      address,
      messages: { [type]: { $ref: `#/components/messages/${type}` } },
    });
  const channelReference = (type: string): JsonObject => ({
    channel: { $ref: `#/channels/${type}` },
    messages: [{ $ref: `#/channels/${type}/messages/${type}` }],
  });
  for (const { type } of registry.list()) {
    // `buildAsyncApi` describes messages as CloudEvents on a bus. A fleet's client sends only the
    // data, addressed by its type, so drop the headers and the correlation id.
    const { headers: _headers, correlationId: _id, ...message } = messages[type]!;
    messages[type] = message;
    addChannel(type, type);
  }
  for (const { type } of inputs) {
    operations[`receive.${type}`] = { action: 'receive', ...channelReference(type) };
  }
  for (const { type } of actions) {
    operations[`act.${type}`] = { action: 'receive', ...channelReference(type) };
  }
  for (const { type } of outputs) {
    operations[`send.${type}`] = { action: 'send', ...channelReference(type) };
  }
  for (const contract of offers) {
    const { type, result } = contract;
    const reply = `${type}.result`;
    Object.assign(
      schemas,
      contractSchemas({
        ...contract,
        hash: contract.hash,
        type: reply,
        schema: result?.schema ?? {},
      }),
    );
    const { schemaFormat } = messages[type]!['payload'] as JsonObject;
    messages[reply] = {
      name: reply,
      payload: { schemaFormat, schema: { $ref: `#/components/schemas/${reply}` } },
    };
    addChannel(reply, null);
    operations[`receive.${type}`] = {
      action: 'receive',
      ...channelReference(type),
      reply: channelReference(reply),
    };
  }
  const { Envelope: _envelope, ...ownSchemas } = schemas;
  const description = `The contracts of the fleet ${name}. A channel without an operation connects its agents.`;
  const version = sha256Hex(JSON.stringify([operations, messages, ownSchemas])).slice(0, 12);
  return {
    ...busDocument,
    info: { title: name, version, description },
    channels,
    operations,
    components: { messages, schemas: ownSchemas },
  };
}

/** The schema of a contract and those that it refers to, by their names in the document. */
function contractSchemas(contract: Contract): AsyncApi['components']['schemas'] {
  const registry = new ContractRegistry();
  registry.add(contract);
  return buildAsyncApi(registry, { title: '', version: '' }).components.schemas;
}

type JsonObject = Readonly<Record<string, unknown>>;
