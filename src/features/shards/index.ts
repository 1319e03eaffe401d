/** Shards: long-lived processes that find each other by capability and negotiate work. */
export {
  type Entity,
  type NeedAnswer,
  type NeedOptions,
  openShard,
  Shard,
  type ShardOptions,
  type ShardPlan,
  type ShardWork,
  type WorkHandler,
} from './open.ts';
