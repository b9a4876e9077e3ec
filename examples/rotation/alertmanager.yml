route: {receiver: team, group_by: [alertname]}
receivers:
  - {name: team, webhook_configs: [{url: "https://chat.example.org/hook"}]}
time_intervals:
  - name: red-weeks
    time_intervals:
      - {years: ['2027'], months: [march], days_of_month: ['1:7', '22:28'], location: Europe/Berlin}
  - name: green-weeks
    time_intervals:
      - {years: ['2027'], months: [march], days_of_month: ['8:14', '29:31'], location: Europe/Berlin}
      - {years: ['2027'], months: [april], days_of_month: ['1:4'], location: Europe/Berlin}
  - name: blue-weeks
    time_intervals:
      - {years: ['2027'], months: [march], days_of_month: ['15:21'], location: Europe/Berlin}
      - {years: ['2027'], months: [april], days_of_month: ['5:11'], location: Europe/Berlin}
