# What a signed-in user may do. The nodes refuse everything else.
- {groups: ["live:*", "chart:*", "peak:*"], may: [read, watch]}
- {groups: ["live:*"], keys: [viewers], may: [contribute], max: 1, existing: true, ttl: 20s}
# Likes, hearts and votes stop when the backend sets the counter "open" to 0.
- {groups: ["live:*"], keys: [likes], may: [contribute], max: 1, while: open}
- {groups: ["live:*"], keys: [hearts], may: [contribute], additive: true, max: 20, while: open}
- {groups: ["live:*"], keys: [lake, summit, forest], may: [contribute], max: 1, while: open, exclusive: true}
# Everybody sees the givers, but only the backend books gifts.
- {groups: ["live:*"], keys: [gifts], may: [contributors]}
- {groups: ["wallet:{sub}"], may: [read, watch]}
