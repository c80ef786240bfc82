services:
  variables:
    image: db:${TAG}
    env_file:
      - one.env
      - { path: raw.env, format: raw }
      - { path: absent.env, required: false }
    environment:
      REPLACED: here
      REMOVED:
      BOTH:
      DEFAULTS: ${UNSET:-a} ${EMPTY:-b} ${EMPTY-c} ${UNSET-d} ${TAG:-e}
      OTHERS: ${UNSET:+a} ${EMPTY:+b} ${EMPTY+c} ${TAG:?absent} ${EMPTY?absent}
      NESTED: ${UNSET:-${UNSET:-$TAG}x} ${TAG:-${UNSET}}
      BRACES: '${UNSET:-{"a":{"b":1}}} {id}'
      DOLLARS: $$TAG $${TAG} $1 $(date) $ a$
      PROJECT: $COMPOSE_PROJECT_NAME
      YES: yes
      BOOL: True
      FLOAT: 1.10
      WHOLE: 2.0
      OCTAL: 0755
      NOT_OCTAL: 089
      HEX: 0x1F
      GROUPED: 1_000
      POWER: 1e3
      LARGE: 12345678901234567890123
      MILLION: 1234567.5
      SMALL: 0.00001
      QUOTED: "1.10"
      TAGGED: !!str 1.10
      WORD: inf
      BLANK: ""
  words:
    image: db
    entrypoint: sh -c 'echo "$$A" \n' "b \"c\" \d" e\ f "" #g
    command: >
      one --two=2
      three
    environment: [A=b=c, EMPTY, UNSET, "$FROM_SHELL=x"]
  operator:
    image: db
    entrypoint: ""
    command: sleep 1 && echo never
  redirect:
    image: db
    entrypoint: a $$(b c) `d e` f\ng
    command: serve 2>log
