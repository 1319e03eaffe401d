/**
 * Compresses the frames that nodes exchange about the mesh (a fleet's coordinated agents). Only
 * frames that list members or clusters are compressed; they are most of the traffic of a large
 * mesh.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Frame, SurveyAnswer } from '../../mesh/core/index.ts';

const MEMBERS_MIN = 10;

/**
 * Returns a base64 string for a frame with a long member list, and any other frame unchanged. A
 * user's payload is never compressed: it may be large enough to stall the node, and its compressed
 * size would leak its content.
 */
export function packFrame(frame: Frame): Frame | string {
  const { members, sectors = [] } = (frame.message ?? {}) as { readonly members?: unknown } & Pick<
    SurveyAnswer,
    'sectors'
  >;
  const isLong = (list: unknown): boolean => Array.isArray(list) && list.length >= MEMBERS_MIN;
  return isLong(members) || sectors.some(({ clusterSummaries }) => isLong(clusterSummaries))
    ? deflateRawSync(JSON.stringify(frame)).toString('base64')
    : frame;
}

export function unpackFrame(packed: Frame | string): Frame {
  return typeof packed === 'string'
    ? (JSON.parse(inflateRawSync(Buffer.from(packed, 'base64')).toString()) as Frame)
    : packed;
}
