/** What the `zstd` tool (1.5.4) made of some texts: frames that Node.js has not written itself. */

const ORDERS = Array.from({ length: 60 }, (_, index) =>
  JSON.stringify({ order: (index * 7919) % 1000, customer: `ada${index % 7}`, items: ['tea', 'milk'] }),
).join('\n');

export const ZSTD_SAMPLES: readonly { readonly text: string; readonly frame: Buffer }[] = [
  // With both codes: Huffman's and finite state entropy.
  {
    text: ORDERS,
    frame: Buffer.from(
      'KLUv/QRodQcAUk4kFJAtDpJfmMeaxP7PbJPdZH89OcRch4iW6amsq8vIbe3ez277l3iXf9q4m5zat/77zcZ96oif6svHio3ppu9q' +
        'vbeM2Xmu79vP23l++I/meayom8hqvd7M3vqO+pb2h9d4uGmZynq7v8rN2dvo6ff3wESUsiRMBVUgUA1CPQwCJRWUFUdRTAM9kVGB' +
        'CeUgh9OUFEioEbCYvn/MAaCXpDoSYBCYQbCU4H+poCHoD3NmFBlj4iaDcWRKCCOCxwQJRAKThZAsIozMMTkTc8RcCMmYIZmQQYpl' +
        'R1+tbnGF3A/nVlRbqWmSdmNiVgDQ1LsDkVU=',
      'base64',
    ),
  },
  // Several blocks, the size of the content, and no checksum.
  {
    text: 'Apache Kafka '.repeat(15_000),
    frame: Buffer.from('KLUv/aC4+QIArAAAaEFwYWNoZSBLYWZrYSABAPD/kM8vTQAACCABALR5HQgB', 'base64'),
  },
];
