/**
 * Both implementations against the known answers of RFC 8032 (7.1), RFC 7748 (5.2, 6.1), RFC 5869
 * (A.1 to A.3), RFC 4231 (4) and the GCM specification by McGrew and Viega (test cases 13 to 16),
 * and against invalid inputs derived from them.
 */
import { createHmac } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { fromHex, hex } from '../../../core/kernel/index.ts';
import { openAtRest, openCrypto, sealAtRest } from './index.ts';

const bytes = (text: string): Uint8Array => fromHex(text)!;
const ascii = (text: string): string => Buffer.from(text).toString('hex');
const range = (from: number, length: number): string =>
  hex(Uint8Array.from({ length }, (_, i) => from + i));
const littleEndian = (value: bigint): Uint8Array =>
  bytes(value.toString(16).padStart(64, '0')).toReversed();
const numberOf = (value: Uint8Array): bigint => BigInt(`0x${hex(value.toReversed())}`);
const flipped = (value: Uint8Array, bit: number): Uint8Array =>
  value.with(bit >> 3, value[bit >> 3]! ^ (1 << (bit & 7)));

const PRIME = 2n ** 255n - 19n;
const GROUP_ORDER = 2n ** 252n + 27742317777372353535851937790883648493n;

/** Seed, public key, message, signature. */
const ED25519 = [
  [
    '9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60',
    'd75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a',
    '',
    'e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b',
  ],
  [
    '4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb',
    '3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c',
    '72',
    '92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00',
  ],
  [
    'c5aa8df43f9f837bedb7442f31dcb7b166d38535076f094b85ce3a2e0b4458f7',
    'fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025',
    'af82',
    '6291d657deec24024827e69c3abe01a30ce548a284743a445e3680d7db5ac3ac18ff9b538d16f290ae67f760984dc6594a7c15e9716ed28dc027beceea1ec40a',
  ],
] as const;

const ALICE = '77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a';
const BOB = '5dab087e624a8a4b79e17f8b83800ee66f3bb1292618b6fd1c2f8b27ff88e0eb';
const ALICE_PUBLIC = '8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a';
const BOB_PUBLIC = 'de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f';
const SHARED = '4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742';

/** Scalar, u-coordinate, result. */
const X25519 = [
  [
    'a546e36bf0527c9d3b16154b82465edd62144c0ac1fc5a18506a2244ba449ac4',
    'e6db6867583030db3594c1a424b15f7c726624ec26b3353b10a903a6d0ab1c4c',
    'c3da55379de9c6908e94ea4df28d084f32eccf03491c71f754b4075577a28552',
  ],
  [
    '4b66e9d4d1b4673c5ad22691957d6af5c11b6421e0ea01d42ca4169e7918ba0d',
    'e5210f12786811d3f4b7959d0538ae2c31dbe7106fc03c3efc4cd549c715a493',
    '95cbde9476e8907d7aade45cb4b873f88b595a68799fa152e6f8f7647aac7957',
  ],
  [ALICE, hex(littleEndian(9n)), ALICE_PUBLIC],
  // Section 5: a coordinate that is not reduced is accepted.
  [ALICE, hex(littleEndian(9n + PRIME)), ALICE_PUBLIC],
  [BOB, hex(littleEndian(9n)), BOB_PUBLIC],
  [ALICE, BOB_PUBLIC, SHARED],
  [BOB, ALICE_PUBLIC, SHARED],
] as const;

/** The u-coordinates of the points of order 1, 2, 4 and 8, reduced or not. */
const LOW_ORDER = [
  0n,
  1n,
  PRIME - 1n,
  PRIME,
  PRIME + 1n,
  325606250916557431795983626356110631294008115727848805560023387167927233504n,
  39382357235489614581723060781553021112529911719440698176882885853963445705823n,
];

/** Input key, salt, info, output. */
const HKDF = [
  [
    '0b'.repeat(22),
    range(0, 13),
    range(0xf0, 10),
    '3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf34007208d5b887185865',
  ],
  [
    range(0, 80),
    range(0x60, 80),
    range(0xb0, 80),
    'b11e398dc80327a1c8e7f78c596a49344f012eda2d4efad8a050cc4c19afa97c59045a99cac7827271cb41c65e590e09da3275600c2f09b8367793a9aca3db71cc30c58179ec3e87c14c01d5c1f3434f1d87',
  ],
  [
    '0b'.repeat(22),
    '',
    '',
    '8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d9d201395faa4b61a96c8',
  ],
] as const;

/** Key, data, HMAC-SHA-256. Case 5 has a truncated tag, which Skein never uses. */
const HMAC = [
  [
    '0b'.repeat(20),
    ascii('Hi There'),
    'b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7',
  ],
  [
    ascii('Jefe'),
    ascii('what do ya want for nothing?'),
    '5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843',
  ],
  [
    'aa'.repeat(20),
    'dd'.repeat(50),
    '773ea91e36800e46854db8ebd09181a72959098b3ef8c122d9635514ced565fe',
  ],
  [
    range(1, 25),
    'cd'.repeat(50),
    '82558a389a443c0ea4cc819899f2083a85f0faa3e578f8077a2e3ff46729665b',
  ],
  [
    'aa'.repeat(131),
    ascii('Test Using Larger Than Block-Size Key - Hash Key First'),
    '60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54',
  ],
  [
    'aa'.repeat(131),
    ascii(
      'This is a test using a larger than block-size key and a larger than block-size data. The key needs to be hashed before being used by the HMAC algorithm.',
    ),
    '9b09ffa71b942fcb27635fbcd5b0e944bfdc63644f0713938a7f51535c3a35e2',
  ],
] as const;

const GCM_KEY = 'feffe9928665731c6d6a8f9467308308'.repeat(2);
const GCM_NONCE = 'cafebabefacedbaddecaf888';
const GCM_PLAIN =
  'd9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a721c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b391aafd255';
const GCM_CIPHER =
  '522dc1f099567d07f47f37a32a84427d643a8cdcbfe5c0c97598a2bd2555d1aa8cb08e48590dbb3da7b08b1056828838c5f61e6393ba7a0abcc9f662898015ad';

/** Key, nonce, associated data, plaintext, ciphertext with tag. */
const GCM = [
  ['00'.repeat(32), '00'.repeat(12), '', '', '530f8afbc74536b9a963b4f1c4cb738b'],
  [
    '00'.repeat(32),
    '00'.repeat(12),
    '',
    '00'.repeat(16),
    'cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919',
  ],
  [GCM_KEY, GCM_NONCE, '', GCM_PLAIN, `${GCM_CIPHER}b094dac5d93471bdec1a502270e3cc6c`],
  [
    GCM_KEY,
    GCM_NONCE,
    'feedfacedeadbeeffeedfacedeadbeefabaddad2',
    GCM_PLAIN.slice(0, 120),
    `${GCM_CIPHER.slice(0, 120)}76fc6ece0f4e1768cddf8853bb2d551b`,
  ],
] as const;

describe.each([
  ['libsodium', (await openCrypto()).crypto],
  ['node:crypto', (await openCrypto(['sodium-native', 'hash-wasm'])).crypto],
])('%s', (_name, crypto) => {
  it('signs and verifies as RFC 8032 says', () => {
    for (const [seed, publicKey, message, signature] of ED25519) {
      const pair = crypto.keyPair(bytes(seed));
      expect(hex(pair.publicKey)).toEqual(publicKey);
      expect(hex(crypto.sign(pair.secretKey, bytes(message)))).toEqual(signature);
      expect(crypto.verify(bytes(publicKey), bytes(message), bytes(signature))).toBe(true);
    }
  });

  it('refuses a signature with a multiple of the group order added to S, or of another length', () => {
    for (const [, publicKey, message, signature] of ED25519) {
      const s = numberOf(bytes(signature.slice(64)));
      const malleable = [1n, 2n, 4n, 8n].map(
        (times) => signature.slice(0, 64) + hex(littleEndian(s + times * GROUP_ORDER)),
      );
      for (const changed of [...malleable, `${signature}00`, signature.slice(0, -2)]) {
        expect(crypto.verify(bytes(publicKey), bytes(message), bytes(changed)), changed).toBe(
          false,
        );
      }
    }
  });

  it('agrees on secrets as RFC 7748 says', () => {
    for (const [scalar, point, result] of X25519) {
      expect(hex(crypto.agree(bytes(scalar), bytes(point))!)).toBe(result);
    }
    let [k, u] = [littleEndian(9n), littleEndian(9n)];
    for (let i = 0; i < 1_000; i++) [k, u] = [crypto.agree(k, u)!, k];
    expect(hex(k)).toBe('684cf59ba83309552800ef566f2f4d3c1c3887c49360e3875f2eb94d99532c51');
  });

  it('refuses every point of low order, with or without the unused top bit', () => {
    for (const u of LOW_ORDER) {
      for (const top of [0n, 2n ** 255n]) {
        expect(crypto.agree(bytes(ALICE), littleEndian(u + top)), String(u)).toBeNull();
      }
    }
  });

  it('derives keys as RFC 5869 says, up to its longest output', () => {
    for (const [key, salt, info, output] of HKDF) {
      const derive = (length: number): string =>
        hex(crypto.derive(bytes(key), bytes(salt), bytes(info), length));
      expect(derive(output.length / 2)).toBe(output);
      expect(derive(255 * 32).slice(0, output.length)).toBe(output);
      expect(() => derive(255 * 32 + 1)).toThrow('HKDF-SHA256 gives');
    }
  });

  it('extracts keys with the HMAC of RFC 4231', () => {
    // Skein has no bare HMAC, but HKDF's extract step is one. Expanding the known tag separately
    // must give the same block.
    for (const [key, data, tag] of HMAC) {
      const expanded = createHmac('sha256', bytes(tag)).update(Uint8Array.of(1)).digest('hex');
      expect(hex(crypto.derive(bytes(data), bytes(key), new Uint8Array(0), 32))).toBe(expanded);
    }
  });
});

describe('AES-256-GCM', () => {
  it('seals and opens as its specification says, and refuses every changed or shortened tag', () => {
    for (const [key, nonce, associated, plain, sealed] of GCM) {
      const open = (input: Uint8Array) =>
        openAtRest(bytes(key), bytes(nonce), bytes(associated), input);
      expect(hex(sealAtRest(bytes(key), bytes(nonce), bytes(associated), bytes(plain)))).toBe(
        sealed,
      );
      expect(hex(open(bytes(sealed))!)).toBe(plain);
      for (let bit = 0; bit < 128; bit++) {
        expect(open(flipped(bytes(sealed), plain.length * 4 + bit))).toBeNull();
      }
      for (const missing of [1, 4, 8]) expect(open(bytes(sealed).subarray(0, -missing))).toBeNull();
    }
  });

  it.for([
    [16, 12],
    [24, 12],
    [32, 0],
    [32, 8],
    [32, 60],
  ] as const)('refuses a key of %i bytes with a nonce of %i', ([key, nonce]) => {
    for (const operation of [sealAtRest, openAtRest]) {
      expect(() =>
        operation(new Uint8Array(key), new Uint8Array(nonce), bytes(''), new Uint8Array(16)),
      ).toThrow('at rest has');
    }
  });
});
