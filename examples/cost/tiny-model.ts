/**
 * A tiny untrained model in the format that llama.cpp reads: it says nothing sensible, but a real
 * server reads prompts, keeps them in its cache and streams words. Format:
 * github.com/ggml-org/ggml/blob/master/docs/gguf.md.
 */

const INNER = 128;
const CONTEXT = 65_536;
const BYTES = Array.from(
  { length: 256 },
  (_, i) => `<0x${i.toString(16).toUpperCase().padStart(2, '0')}>`,
);
const WORDS = ['\u2581the', '\u2581a', '\u2581file', '\u2581sum'];
const ALIGNMENT = 32;

type Value =
  | readonly [type: 'u32' | 'f32' | 'text', value: number | string]
  | readonly [type: 'i32s' | 'f32s' | 'texts', values: readonly (number | string)[]];

const TYPES = { u32: 4, i32: 5, f32: 6, text: 8, list: 9 } as const;

function u32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}
function u64(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(BigInt(value));
  return bytes;
}
const f32 = (value: number): Buffer => Buffer.from(Float32Array.of(value).buffer);
const text = (value: string): Buffer =>
  Buffer.concat([u64(Buffer.byteLength(value)), Buffer.from(value)]);

function encoded([type, value]: Value): Buffer {
  const one = (kind: string, each: number | string): Buffer =>
    kind === 'text' ? text(String(each)) : kind === 'f32' ? f32(Number(each)) : u32(Number(each));
  if (typeof value !== 'object') {
    return Buffer.concat([u32(TYPES[type as 'u32' | 'f32' | 'text']), one(type, value)]);
  }
  const kind = type.slice(0, -1) as 'i32' | 'f32' | 'text';
  return Buffer.concat([
    u32(TYPES.list),
    u32(TYPES[kind]),
    u64(value.length),
    ...value.map((each) => one(kind, each)),
  ]);
}

/**
 * `random` draws a weight from 0 to 1. `pieces` are further tokens; without them nearly every byte
 * of a prompt is a token.
 */
export function generateModel(
  random: () => number,
  { pieces = [] as readonly string[], layers = 2, heads = 4, width = 64 } = {},
): Buffer {
  const normal = [...pieces.filter((piece) => !WORDS.includes(piece)), ...WORDS];
  const TOKENS = ['<unk>', '<s>', '</s>', ...BYTES, ...normal];
  // Unknown, control, byte, normal.
  const KINDS = [2, 3, 3, ...BYTES.map(() => 6), ...normal.map(() => 1)];
  const settings: Readonly<Record<string, Value>> = {
    'general.architecture': ['text', 'llama'],
    'llama.context_length': ['u32', CONTEXT],
    'llama.embedding_length': ['u32', width],
    'llama.block_count': ['u32', layers],
    'llama.feed_forward_length': ['u32', INNER],
    'llama.attention.head_count': ['u32', heads],
    'llama.attention.layer_norm_rms_epsilon': ['f32', 1e-5],
    'llama.rope.dimension_count': ['u32', width / heads],
    'tokenizer.ggml.model': ['text', 'llama'],
    'tokenizer.ggml.tokens': ['texts', TOKENS],
    'tokenizer.ggml.scores': ['f32s', TOKENS.map(() => -1)],
    'tokenizer.ggml.token_type': ['i32s', KINDS],
    'tokenizer.ggml.bos_token_id': ['u32', 1],
    'tokenizer.ggml.eos_token_id': ['u32', 2],
  };
  const weights = (
    rows: number,
    columns: number,
    scale: (row: number) => number = () => 0.1,
  ): Float32Array =>
    Float32Array.from(
      { length: rows * columns },
      (_, i) => (random() * 2 - 1) * scale(Math.floor(i / columns)),
    );
  const ones = new Float32Array(width).fill(1);
  const tensors: (readonly [name: string, shape: readonly number[], data: Float32Array])[] = [
    ['token_embd.weight', [width, TOKENS.length], weights(TOKENS.length, width)],
    ['output_norm.weight', [width], ones],
    // It says only whole words: bytes would be no text.
    [
      'output.weight',
      [width, TOKENS.length],
      weights(TOKENS.length, width, (row) => (row < TOKENS.length - WORDS.length ? 0 : 5)),
    ],
  ];
  for (let layer = 0; layer < layers; layer++) {
    const square = ['attn_q', 'attn_k', 'attn_v', 'attn_output'].map(
      (name) => [name, width, width] as const,
    );
    for (const [name, rows, columns] of [
      ...square,
      ['ffn_gate', INNER, width],
      ['ffn_up', INNER, width],
      ['ffn_down', width, INNER],
    ] as const) {
      tensors.push([`blk.${layer}.${name}.weight`, [columns, rows], weights(rows, columns)]);
    }
    for (const name of ['attn_norm', 'ffn_norm']) {
      tensors.push([`blk.${layer}.${name}.weight`, [width], ones]);
    }
  }
  let offset = 0;
  const infos = tensors.map(([name, shape, data]) => {
    const info = Buffer.concat([
      text(name),
      u32(shape.length),
      ...shape.map(u64),
      u32(0),
      u64(offset),
    ]);
    offset += data.byteLength; // each is a multiple of the alignment
    return info;
  });
  const pairs = Object.entries(settings).flatMap(([name, value]) => [text(name), encoded(value)]);
  const head = Buffer.concat([
    Buffer.from('GGUF'),
    u32(3),
    u64(tensors.length),
    u64(Object.keys(settings).length),
    ...pairs,
    ...infos,
  ]);
  const padding = Buffer.alloc((ALIGNMENT - (head.length % ALIGNMENT)) % ALIGNMENT);
  return Buffer.concat([head, padding, ...tensors.map(([, , data]) => Buffer.from(data.buffer))]);
}
