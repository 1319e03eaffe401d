import { describe, expect, it } from 'vitest';
import {
  buildAsyncApi,
  compareVersions,
  type Contract,
  defineContract,
} from '../core/protocol/index.ts';
import * as ofFleets from '../features/fleet/contracts/index.ts';
import { RUN_CATALOGUE, work } from '../features/runs/contracts/index.ts';
import { builtInContracts } from './catalogue.ts';
import * as all from '../core/contracts/index.ts';
import * as system from '../core/contracts/system.ts';
import { tiered } from '../../test/seeds.ts';

const registry = builtInContracts();
const contracts = registry.list();

it("the policy gate knows the hashes of the features' contracts", () => {
  const own = [...RUN_CATALOGUE, ...ofFleets.TRADING_CATALOGUE];

  expect(all.FEATURE_CONTRACT_HASHES).toEqual(
    Object.fromEntries(own.map(([, { type, hash }]) => [type, hash])),
  );
});

it('every built-in contract passes the checks of defineContract', () => {
  const exported = Object.values({ ...all, ...ofFleets, work }).flatMap((module) =>
    Object.values(module),
  );
  const builtIn = new Set([
    ...contracts,
    ...exported.filter((value) => typeof value?.explain === 'function'),
  ]);
  for (const {
    type,
    schema,
    hash,
    minor,
    durability,
    journal,
    signing,
    risk,
    orderingKey,
    idempotencyField,
    ttlMin,
    ttlMax,
    p50,
    p95,
  } of builtIn) {
    const idempotency = idempotencyField ?? undefined;
    const terms = {
      minor,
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
    expect(defineContract(type, schema, terms).hash).toBe(hash);
  }
});

/** Grows. The number of a removed contract stays, as `reserved`. */
const NUMBERS = [
  '1 system.intent.halt.v1',
  '2 system.intent.resume.v1',
  '3 system.audit.entry.v1',
  '4 system.dlq.letter.v1',
  '10 host.event.ack.v1',
  '11 host.intent.retry-dead-letter.v1',
  '12 host.intent.drop-dead-letter.v1',
  '13 host.intent.restart-dead-letter.v1',
  '21 work.intent.hold.v1',
  '22 host.event.breach.v1',
  '40 system.event.alert.v1',
  '60 reserved',
  '61 reserved',
  '62 reserved',
  '63 host.intent.adopt-agent.v1',
  '64 host.intent.release-agent.v1',
  '100 work.intent.run.v1',
  '101 work.intent.drain.v1',
  '102 work.intent.kill.v1',
  '103 work.intent.resume.v1',
  '104 work.event.task-found.v1',
  '105 work.intent.wait.v1',
  '106 work.intent.usage.v1',
  '107 work.intent.review.v1',
  '108 work.intent.add-task.v1',
  '109 work.intent.cancel-task.v1',
  '110 work.intent.delivery.v1',
  '111 work.intent.reply.v1',
  '112 work.intent.outward.v1',
  '113 work.intent.dismissal.v1',
  '114 work.intent.sleep.v1',
  '200 reserved',
  '201 reserved',
  '202 reserved',
  '203 reserved',
  '204 reserved',
  '205 reserved',
  '206 reserved',
  '207 reserved',
  '208 reserved',
  '209 reserved',
  '210 reserved',
  '211 reserved',
  '212 reserved',
  '213 reserved',
  '300 reserved',
  '301 reserved',
  '302 reserved',
  '303 reserved',
  '304 reserved',
  '305 reserved',
  '306 reserved',
  '307 reserved',
  '308 reserved',
  '309 reserved',
  '310 reserved',
  '311 reserved',
  '312 reserved',
  '313 reserved',
  '314 reserved',
  '320 reserved',
  '321 reserved',
  '322 reserved',
  '323 reserved',
  '324 reserved',
  '325 reserved',
  '326 reserved',
  '327 reserved',
  '328 reserved',
  '329 reserved',
  '330 reserved',
  '331 reserved',
  '332 reserved',
  '333 reserved',
  '340 reserved',
  '341 reserved',
  '342 reserved',
  '343 reserved',
  '390 flow.intent.take.v1',
  '391 flow.intent.look.v1',
  '392 flow.intent.decide.v1',
  '393 flow.intent.take.v2',
  '394 reserved',
  '395 flow.intent.signal.v1',
  '396 flow.intent.cancel.v1',
  '397 flow.intent.stop.v1',
  '398 flow.intent.approve.v1',
  '400 marketdata.event.tick.v1',
  '401 marketdata.event.bar.v1',
  '410 signal.event.opportunity.v2',
  '411 portfolio.intent.allocate.v2',
  '412 risk.state.context.v2',
  '413 order.intent.route.v2',
  '414 execution.event.fill.v2',
  '415 compliance.event.alert.v2',
  '416 reporter.event.snapshot.v2',
  '450 reserved',
  '451 reserved',
  '452 reserved',
  '453 reserved',
  '454 reserved',
  '455 reserved',
  '456 reserved',
  '500 memory.intent.learn.v1',
  '501 memory.intent.experience.v1',
  '502 memory.intent.attend.v1',
  '503 memory.intent.revise.v1',
  '504 memory.intent.retract.v1',
  '505 memory.intent.archive.v1',
  '506 memory.intent.erase.v1',
  '507 memory.intent.promote.v1',
  '508 memory.intent.refine.v1',
  '509 memory.intent.tried.v1',
  '510 memory.intent.recall.v1',
  '511 memory.event.recalled.v1',
  '512 memory.intent.context.v1',
  '513 memory.event.context.v1',
  '514 memory.intent.consolidate.v1',
  '515 memory.intent.verify.v1',
  '516 memory.intent.import.v1',
  '520 memory.event.conflict.v1',
  '521 memory.intent.resolve.v1',
  '522 memory.event.resolved.v1',
  '525 memory.intent.share.v1',
  '526 memory.event.shared.v1',
  '527 memory.intent.accept-share.v1',
  '528 memory.intent.tell.v1',
  '529 memory.intent.ask.v1',
  '530 memory.intent.broadcast.v1',
  '531 memory.event.told.v1',
  '532 memory.intent.apply.v1',
  '535 memory.intent.federate.v1',
  '536 memory.intent.join.v1',
  '537 memory.event.joined.v1',
  '538 memory.intent.leave.v1',
  '539 memory.intent.govern.v1',
  '540 memory.intent.replicate.v1',
  '541 memory.state.heads.v1',
  '542 memory.intent.snapshot.v1',
  '543 memory.event.snapshot.v1',
  '544 memory.intent.await.v1',
  '545 memory.event.reached.v1',
  '546 memory.intent.meet.v1',
  '550 memory.event.session.v1',
  '551 memory.intent.sync.v1',
  '552 memory.event.synced.v1',
  '560 memory.event.consensus.v1',
  '570 memory.event.heard.v1',
  '571 memory.event.admitted.v1',
];

describe('the catalogue', () => {
  it('never reassigns a wire number to another contract', () => {
    expect(contracts.map(({ type }) => `${registry.numberOf(type)} ${type}`).join('\n')).toBe(
      NUMBERS.filter((line) => !line.endsWith(' reserved')).join('\n'),
    );
  });

  it('forbids additional properties in every object that a contract describes', () => {
    const open = (schema: unknown, path: string): string[] => {
      if (typeof schema !== 'object' || schema === null) return [];
      const { properties, additionalProperties } = schema as {
        properties?: object;
        additionalProperties?: unknown;
      };
      const here = properties !== undefined && additionalProperties !== false ? [path] : [];
      return [
        ...here,
        ...Object.entries(schema).flatMap(([key, each]) => open(each, `${path}/${key}`)),
      ];
    };
    for (const { type, schema } of contracts) expect(open(schema, type)).toEqual([]);
  });

  it('lets a contract gain an optional field without a new version, and never lose a required one', () => {
    // A sample, without those of long texts: they are of the same few forms.
    const few = contracts
      .filter(({ domain }) => domain !== 'memory')
      .filter((_, i) => i % tiered(24, 3) === 2);
    for (const { type, schema, ...terms } of few) {
      const { properties, required = [] } = schema as unknown as {
        properties: Record<string, object>;
        required?: string[];
      };
      const grown = {
        ...schema,
        properties: { ...properties, added_later: { type: 'string', maxLength: 8 } },
      };
      expect(compareVersions({ schema, terms }, { schema: grown, terms }).bump, type).toBe('minor');
      const [lost] = required;
      if (lost === undefined) continue;
      const { [lost]: _, ...rest } = properties;
      const shrunk = { ...schema, properties: rest, required: required.slice(1) };
      const { bump, live } = compareVersions({ schema }, { schema: shrunk });
      expect(bump, type).toBe('major');
      expect(live.forward.answer, type).toBe('no');
    }
  });
});

describe('built-in messages', () => {
  const accepted = (contract: Contract, data: unknown): void =>
    expect(contract.explain(data)).toEqual([]);

  it('system messages are found by both spellings of their older names', () => {
    expect(system.resolveAlias('system.halt.intent')).toEqual({
      type: 'system.intent.halt.v1',
      about: null,
    });
    expect(system.resolveAlias('system.resume.intent')).toEqual({
      type: 'system.intent.resume.v1',
      about: null,
    });
    for (const name of ['audit.event.order', 'order.audit']) {
      expect(system.resolveAlias(name)).toEqual({ type: 'system.audit.entry.v1', about: 'order' });
    }
    for (const name of ['dlq.order', 'order.dlq']) {
      expect(system.resolveAlias(name)).toEqual({ type: 'system.dlq.letter.v1', about: 'order' });
    }
    for (const name of ['order', 'dlq.', '.audit', 'audit.event.a.b', 'toString']) {
      expect(system.resolveAlias(name)).toBeNull();
    }
    for (const { type } of contracts) {
      for (const alias of system.contractAliases(type)) {
        expect(system.resolveAlias(alias.replace('<agent>', 'x'))?.type).toBe(type);
      }
    }
  });

  it("halt and resume need their author's signature, and resume needs an approval", () => {
    const scope = { kind: 'global', target: '' } as const;
    accepted(system.HaltIntent, {
      halt_id: 'h1',
      scope,
      level: 'HALTED',
      epoch: 4,
      issued_by: 'agent:desk/risk',
      reason: 'breach',
    });
    const resume = {
      halt_id: 'h1',
      scope,
      epoch: 4,
      expires_at: 1,
      stage: 10,
      approvals: [{ role: 'risk', signer: 'a', signature: `${'A'.repeat(86)}==` }],
    };
    accepted(system.ResumeIntent, resume);
    expect(system.ResumeIntent.check({ ...resume, approvals: [] })).toBe(false);
    expect(system.HaltIntent.signing).toBe('each');
    expect(system.ResumeIntent.signing).toBe('each');
    expect(system.ResumeIntent.risk).toBe('gated');
  });
});

describe('the AsyncAPI document', () => {
  const info = { title: 'Skein', version: '1.2.3', aliases: system.contractAliases };
  const document = buildAsyncApi(builtInContracts(), info);

  it('has what version 3.1 requires, and a payload schema for every message', () => {
    expect(document).toMatchObject({
      asyncapi: '3.1.0',
      info: { title: 'Skein', version: '1.2.3' },
    });
    expect(Object.keys(document.components.messages)).toEqual(
      contracts.map(({ type }) => type).toSorted(),
    );
    for (const [type, message] of Object.entries(document.components.messages)) {
      expect(message).toMatchObject({
        name: type,
        payload: {
          schemaFormat: expect.stringContaining('2020-12'),
          schema: { $ref: `#/components/schemas/${type}` },
        },
      });
      const channel = document.channels[type] as { address: string; parameters: object };
      expect([...channel.address.matchAll(/\{(\w+)\}/g)].map(([, name]) => name)).toEqual(
        Object.keys(channel.parameters),
      );
      for (const action of ['send', 'receive']) {
        expect(document.operations[`${action}.${type}`]).toMatchObject({
          action,
          channel: { $ref: `#/channels/${type}` },
        });
      }
    }
    expect(document.components.schemas['order.intent.route.v2']).toEqual(
      JSON.parse(JSON.stringify(builtInContracts().get('order.intent.route.v2')!.schema)),
    );
  });

  it('has no dangling references or invalid component names', () => {
    const references: string[] = [];
    const visit = (value: unknown): void => {
      if (typeof value !== 'object' || value === null) return;
      if ('$ref' in value && typeof value.$ref === 'string') references.push(value.$ref);
      Object.values(value).forEach(visit);
    };
    visit(document);
    expect(references.length).toBeGreaterThan(5 * contracts.length);
    for (const reference of new Set(references)) {
      const found = reference
        .slice(2)
        .split('/')
        .reduce<unknown>(
          (at, name) => (at as Record<string, unknown> | undefined)?.[name],
          document,
        );
      expect(found, reference).toBeDefined();
    }
    for (const group of Object.values(document.components)) {
      for (const name of Object.keys(group as object)) expect(name).toMatch(/^[a-zA-Z0-9._-]+$/);
    }
  });

  it('is the same each time it is built', () => {
    expect(JSON.stringify(buildAsyncApi(builtInContracts(), info))).toBe(JSON.stringify(document));
  });
});
