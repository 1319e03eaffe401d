/**
 * The canonical JSON of the two records that a host writes most often, spelled out because sorting
 * their keys is slow.
 */
import { canonicalJson } from '../kernel/index.ts';
import type { ActivityRequest } from '../ports/index.ts';
import type { Envelope } from '../protocol/index.ts';

/** Canonical JSON of an activity's request, its payload given as canonical JSON already. */
export function canonicalRequest(request: ActivityRequest, payload: string): string {
  const r = request;
  const text = canonicalJson;
  return (
    `{"attempt":${text(r.attempt)},"causation":${text(r.causation)},"deadline":${text(r.deadline ?? null)},"fence":${text(r.fence)},` +
    `"idempotencyKey":${text(r.idempotencyKey)},"key":${text(r.key)},"kind":${text(r.kind)},"name":${text(r.name)},"payload":${payload},` +
    `${r.reduces === undefined ? '' : `"reduces":${text(r.reduces)},`}"room":${text(r.actor)}` +
    `${r.scopes === undefined ? '' : `,"scopes":${text(r.scopes, 1)}`}}`
  );
}

/** The canonical JSON of a message. `data` is canonical JSON already. */
export function canonicalMessage(envelope: Envelope, data: string): string {
  const e = envelope;
  const text = canonicalJson;
  return (
    `{"approvals":${e.approvals.length === 0 ? '[]' : text(e.approvals, 1)},"audience":${text(e.audience)},"causation":${text(e.causation)},` +
    `"coordination":${e.coordination === null ? 'null' : text(e.coordination, 1)},"correlation":${text(e.correlation)},"data":${data},` +
    `"dataschema":${text(e.dataschema)},"dependsOn":${text(e.dependsOn)},"haltEpoch":${text(e.haltEpoch)},"id":${text(e.id)},` +
    `"idempotencyKey":${text(e.idempotencyKey)},"keyId":${text(e.keyId)},"place":${e.place === null ? 'null' : text(e.place, 1)},"priority":${text(e.priority)},"routing":${text(e.routing)},` +
    `"sequence":${text(e.sequence)},"session":${text(e.session)},"source":${text(e.source)},"subject":${text(e.subject)},` +
    `"time":${text(e.time)},"traceparent":${text(e.traceparent)},"ttl":${text(e.ttl)},"type":${text(e.type)}}`
  );
}
