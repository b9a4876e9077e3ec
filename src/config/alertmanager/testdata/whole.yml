# Every key of 0.33, most with a value of its own.
global:
  resolve_timeout: 7m
  http_config:
    authorization: {credentials: hunter2}
    tls_config: {ca_file: ca.pem, server_name: am, min_version: TLS12}
    follow_redirects: false
    proxy_url: http://me:hunter2@proxy:3128
    no_proxy: localhost,.internal
    proxy_connect_header: {X-Proxy: [hunter2]}
    http_headers:
      X-Team: {values: [a, b], secrets: [hunter2], files: [team.txt]}
  jira_api_url: https://jira.example/rest
  smtp_from: am@mail.example
  smtp_hello: am.example
  smtp_smarthost: "[::1]:587"
  smtp_auth_username: am
  smtp_auth_password: hunter2
  smtp_auth_secret_file: secrets/smtp
  smtp_auth_identity: id
  smtp_require_tls: false
  smtp_tls_config: {ca_file: mail-ca.pem, cert_file: c.pem, key_file: k.pem, insecure_skip_verify: true, max_version: TLS13}
  smtp_force_implicit_tls: false
  slack_api_url: https://hooks.slack.example/hunter2
  slack_app_url: https://slack.example/api
  pagerduty_url: https://pd.example/enqueue
  opsgenie_api_url: https://og.example/api
  opsgenie_api_key: hunter2
  wechat_api_url: https://wx.example/cgi
  wechat_api_secret_file: secrets/wx
  wechat_api_corp_id: corp
  victorops_api_url: https://vo.example/alert
  victorops_api_key_file: secrets/vo
  telegram_api_url: https://tg.example
  telegram_bot_token: hunter2
  webex_api_url: https://wb.example/messages
  rocketchat_api_url: https://rc.example/
  rocketchat_token: hunter2
  rocketchat_token_id_file: secrets/rc-id
  mattermost_webhook_url_file: secrets/mm
templates: [templates/*.tmpl, /abs/one.tmpl]
route:
  receiver: all
  group_by: [alertname, cluster]
  group_wait: 1s
  group_interval: 90s
  repeat_interval: 3h
  routes:
    - match: {severity: critical}
      match_re: {service: cart|shop, "empty": ""}
      matchers: ['owner =~ "a|b"', "x!=y, z!~\"q\\\"\""]
      group_by: ['...']
      mute_time_intervals: [weekends, nights]
      active_time_intervals: [office]
      continue: true
      receiver: nobody
      routes:
        - group_by: []
          group_wait: 0s
          receiver: 123
    - matchers: ['{"with space"="1",foo🙂=bar}']
inhibit_rules:
  - name: rule
    source_match: {a: b}
    source_match_re: {c: d.*}
    source_matchers: [e=f]
    target_match: {g: h}
    target_match_re: {i: j+}
    target_matchers: ['k!="l"', m=~n]
    equal: [o, p]
  - null
mute_time_intervals:
  - name: nights
    time_intervals:
      - times: [{start_time: 00:00, end_time: "06:00"}, {start_time: '22:30', end_time: '24:00'}]
time_intervals:
  - name: weekends
    time_intervals:
      - weekdays: [saturday, Sunday]
      - {}
  - name: office
    time_intervals:
      - times: [{start_time: 09:00, end_time: 17:00}]
        weekdays: ['monday:friday']
        days_of_month: [1, '-3:-1', '10:12']
        months: [january, 'may:august', 12, '1:3']
        years: [2020, '2021:2025']
        location: Europe/Berlin
      - weekdays: []
        location: Local
receivers:
  - name: nobody
  - name: 123
    labels: {team: x, name: "123"}
  - name: all
    webhook_configs:
      - url: https://hook.example/hunter2
      - url: 'https://hook.example/{{ .GroupLabels.x }}'
        send_resolved: false
        max_alerts: 5
        timeout: 1m30.5s
        payload:
          text: '{{ .Status }}'
          list: [1, 2.5, true, null, {a: b}]
          nested: {deep: [x]}
        http_config:
          basic_auth: {username: u, password: hunter2}
      - url_file: secrets/hook
        http_config:
          basic_auth: {username_file: user.txt, password_file: pw.txt}
          enable_http2: false
          tls_config: {cert: "c", key: hunter2, ca: "a"}
          proxy_from_environment: true
    email_configs:
      - to: a@x.example, b@x.example
        send_resolved: true
        from: other@x.example
        hello: h
        smarthost: mail:25
        auth_username: u
        auth_password_file: pw
        auth_secret: hunter2
        auth_identity: i
        headers: {x-foo: bar, SUBJECT: '{{ .Status }}', Empty: ''}
        html: <b>{{ .Status }}</b>
        text: |
          line one
          line two
        require_tls: true
        tls_config: {server_name: mail}
        force_implicit_tls: true
        threading: {enabled: true, thread_by_date: daily}
      - to: c@x.example
        html: ''
    pagerduty_configs:
      - service_key: hunter2
      - routing_key_file: secrets/pd
        url: https://pd2.example/v2
        client: c
        client_url: https://c.example
        description: d
        details: {firing: none, team: '{{ .CommonLabels.team }}', n: 5, deep: {x: [1, y]}}
        images: [{src: s, alt: a, href: h}]
        links: [{href: h, text: t}]
        source: src
        severity: critical
        class: cl
        component: co
        group: gr
        timeout: 10s
    opsgenie_configs:
      - {}
      - api_key_file: secrets/og
        api_url: https://og2.example/x/
        message: m
        description: d
        source: s
        details: {k: v}
        entity: e
        responders: [{id: i, type: team}, {name: n, type: '{{ .Status }}'}, {username: u, type: Schedule}]
        actions: a,b
        tags: t
        note: n
        priority: P1
        update_alerts: true
    wechat_configs:
      - {}
      - api_secret: hunter2
        corp_id: c
        message: m
        api_url: https://wx2.example
        to_user: u
        to_party: p
        to_tag: t
        agent_id: a
        message_type: markdown
    slack_configs:
      - {http_config: {}}
      - api_url_file: secrets/slack
        http_config: {}
        channel: '#c'
        username: u
        color: good
        title: t
        title_link: tl
        pretext: p
        text: x
        message_text: mt
        fields: [{title: ft, value: fv, short: true}, {title: f2, value: '{{ .Status }}'}]
        short_fields: true
        footer: f
        fallback: fb
        callback_id: cb
        icon_emoji: ':x:'
        icon_url: https://i.example
        image_url: im
        thumb_url: th
        link_names: true
        mrkdwn_in: [text, pretext]
        actions:
          - {type: button, text: Go, url: 'https://x.example', name: gone, value: gone}
          - {type: button, text: Do, name: n, value: v, style: danger, confirm: {text: sure, title: T, ok_text: yes, dismiss_text: "no"}}
        timeout: 5s
      - app_token: hunter2
        app_url: https://slack.example/post
        http_config: {}
      - api_url: https://slack.com/api/chat.postMessage
        update_message: true
    victorops_configs:
      - routing_key: rk
      - routing_key: rk
        api_key: hunter2
        api_url: https://vo2.example
        message_type: WARNING
        state_message: s
        entity_display_name: e
        monitoring_tool: m
        custom_fields: {a: b}
    pushover_configs:
      - {user_key: hunter2, token_file: secrets/po}
      - user_key_file: secrets/pou
        token: hunter2
        title: t
        message: m
        url: u
        url_title: ut
        device: d
        sound: s
        priority: '1'
        retry: 90s
        expire: 1.5h
        ttl: 24h
        html: true
      - {user_key: hunter2, token: hunter2, monospace: true}
    sns_configs:
      - topic_arn: arn
      - api_url: https://sns.example
        sigv4: {region: eu, access_key: ak, secret_key: hunter2, profile: p, role_arn: r}
        phone_number: '+1'
        subject: s
        message: m
        attributes: {a: b}
    telegram_configs:
      - chat_id: -123
      - api_url: https://tg2.example
        bot_token_file: secrets/tg
        chat_id_file: secrets/chat
        message_thread_id: 7
        message: m
        disable_notifications: true
        parse_mode: MarkdownV2
      - {chat_id: 5, parse_mode: ''}
    discord_configs:
      - webhook_url: https://dc.example/hunter2
      - {webhook_url_file: secrets/dc, content: c, title: t, message: m, username: u, avatar_url: a}
    webex_configs:
      - {room_id: r, http_config: {authorization: {type: Token, credentials_file: wb.txt}}}
      - {room_id: r, api_url: 'https://wb2.example/', message: m, http_config: {bearer_token: hunter2}}
    msteams_configs:
      - webhook_url: https://ms.example/hunter2
      - {webhook_url_file: secrets/ms, title: t, summary: s, text: x}
    msteamsv2_configs:
      - webhook_url: https://ms.example/hunter2
      - {webhook_url_file: secrets/ms, title: t, text: x, http_config: {follow_redirects: true}}
    jira_configs:
      - {project: p, issue_type: Bug}
      - api_url: https://jira2.example/rest
        api_type: cloud
        project: p
        issue_type: Bug
        summary: s
        description: {template: d, enable_update: false}
        labels: [l, m]
        priority: High
        reopen_transition: r
        resolve_transition: d
        wont_fix_resolution: w
        reopen_duration: 1h30m
        fields: {customfield_1: x, customfield_2: {value: y, n: [1]}}
    incidentio_configs:
      - {url: 'https://ii.example/x', alert_source_token_file: secrets/ii, http_config: {}}
      - {url_file: secrets/iiu, alert_source_token: hunter2, max_alerts: 3, timeout: 2s, http_config: {follow_redirects: false}}
    rocketchat_configs:
      - {}
      - api_url: https://rc2.example/
        token_id: hunter2
        token_file: secrets/rc
        channel: c
        color: red
        title: t
        title_link: tl
        text: x
        fields: [{title: a, value: b, short: false}, {value: c}]
        short_fields: true
        emoji: ':e:'
        icon_url: i
        image_url: im
        thumb_url: th
        link_names: true
        actions: [{type: button, text: t, url: u, imageurl: i, iswebview: true, webviewheightratio: full, msg: m, msginchatwindow: true, msgprocessingtype: sendMessage}]
    mattermost_configs:
      - {}
      - webhook_url: https://mm.example/hunter2
        channel: c
        username: u
        text: x
        fallback: fb
        color: co
        pretext: p
        author_name: an
        author_link: al
        author_icon: ai
        title: t
        title_link: tl
        fields: [{title: ft, value: fv, short: true}]
        thumb_url: th
        footer: f
        footer_icon: fi
        image_url: im
        icon_url: ic
        icon_emoji: ie
        attachments: [{text: one, title: two, fields: [{title: a, value: b}]}, {color: x}]
        type: ty
        props: {card: ca}
        priority: {priority: urgent, requested_ack: true, persistent_notifications: true}
tracing:
  endpoint: localhost:4317
